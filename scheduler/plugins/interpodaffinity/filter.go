package interpodaffinity

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/scheduler/framework"
)

// Reasons in events, as upstream words them.
const (
	reasonAffinity     = "node(s) didn't match pod affinity rules"
	reasonAntiAffinity = "node(s) didn't match pod anti-affinity rules"
	reasonExisting     = "node(s) didn't satisfy existing pods anti-affinity rules"
)

const filterKey = name + "/filter"

var (
	rejectAffinity     = framework.NewRejection(name, framework.UnschedulableAndUnresolvable, reasonAffinity)
	rejectAntiAffinity = framework.NewRejection(name, framework.Unschedulable, reasonAntiAffinity)
	rejectExisting     = framework.NewRejection(name, framework.Unschedulable, reasonExisting)
)

// matchingPods counts the existing pods that match all of a pod's affinity terms, and those that
// match an anti-affinity term.
type matchingPods struct{ affinity, antiAffinity topologySums }

func (m *matchingPods) add(terms *ownTerms, other *corev1.Pod, node *corev1.Node, by int) {
	if matchesAll(terms.affinity, other) {
		for i := range terms.affinity {
			m.affinity.add(node, terms.affinity[i].TopologyKey, int64(by))
		}
	}
	m.antiAffinity.addMatches(terms.antiAffinity, other, nil, node, by)
}

// addMatches counts the terms that match the pod. namespace contains the labels of the pod's
// namespace.
func (t *topologySums) addMatches(terms []framework.AffinityTerm, pod *corev1.Pod, namespace labels.Set, node *corev1.Node, by int) {
	for i := range terms {
		if term := &terms[i]; term.Matches(pod, namespace) {
			t.add(node, term.TopologyKey, int64(by))
		}
	}
}

// preFilterState contains the domains of the existing pods that affect a pod.
type preFilterState struct {
	terms    ownTerms
	incoming *incoming
	matching matchingPods
	// existingAntiAffinity counts the pods whose own anti-affinity matches the new pod.
	existingAntiAffinity topologySums
}

// PreFilter computes the preFilterState. It skips the plugin if neither the pod nor any existing
// pod has a relevant required term.
func (p Plugin) PreFilter(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) (map[string]bool, *framework.Status) {
	if err := pod.Terms.Err; err != nil {
		return nil, framework.NewStatus(framework.UnschedulableAndUnresolvable, err.Error())
	}
	indifferent := len(pod.Terms.Affinity) == 0 && len(pod.Terms.AntiAffinity) == 0
	if indifferent && len(snapshot.NodesWithRequiredAntiAffinity) == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	terms, err := p.ownTerms(pod.Terms.Affinity, pod.Terms.AntiAffinity)
	if err != nil {
		return nil, framework.AsStatus(err)
	}
	n := &preFilterState{terms: terms, incoming: p.incoming(pod.Pod)}
	n.existingAntiAffinity = *p.sums.existingAntiAffinity.Get(n.incoming, snapshot.NodesWithRequiredAntiAffinity, func(sum *topologySums, node *framework.NodeInfo, by int) {
		for _, other := range node.PodsWithRequiredAntiAffinity {
			sum.addMatches(other.Terms.AntiAffinity, pod.Pod, n.incoming.namespaceLabels, node.Node, by)
		}
	})
	if indifferent && len(n.existingAntiAffinity) == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	if !indifferent {
		n.matching = *p.sums.required.Get(terms, snapshot.Nodes, func(sum *matchingPods, node *framework.NodeInfo, by int) {
			for _, other := range node.Pods {
				sum.add(&terms, other.Pod, node.Node, by)
			}
		})
	}
	state.Write(filterKey, n)
	return nil, nil
}

// Clone implements framework.StateData.
func (p *preFilterState) Clone() framework.StateData {
	next := *p
	next.matching = matchingPods{p.matching.affinity.clone(), p.matching.antiAffinity.clone()}
	next.existingAntiAffinity = p.existingAntiAffinity.clone()
	return &next
}

// UpdatePod implements framework.PreFilterExtensions.
func (Plugin) UpdatePod(state *framework.CycleState, pod, other *framework.PodInfo, node *corev1.Node, by int) {
	n := framework.Read[*preFilterState](state, filterKey)
	n.existingAntiAffinity.addMatches(other.Terms.AntiAffinity, pod.Pod, n.incoming.namespaceLabels, node, by)
	n.matching.add(&n.terms, other.Pod, node, by)
}

// Filter implements framework.FilterPlugin.
func (Plugin) Filter(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	n := framework.Read[*preFilterState](state, filterKey)
	switch {
	case !n.satisfiesAffinity(pod.Pod, node.Node):
		return rejectAffinity
	case n.matching.antiAffinity.total(node.Node) > 0:
		return rejectAntiAffinity
	case n.existingAntiAffinity.total(node.Node) > 0:
		return rejectExisting
	}
	return nil
}

// satisfiesAffinity reports whether each affinity term has matching pods in the node's domain. If
// no pods match anywhere and the pod matches its own terms, any node with all topology keys will
// do. This allows the first pod of a group to be scheduled.
func (p *preFilterState) satisfiesAffinity(pod *corev1.Pod, node *corev1.Node) bool {
	all := true
	for i := range p.terms.affinity {
		key := p.terms.affinity[i].TopologyKey
		value, ok := node.Labels[key]
		if !ok {
			return false
		}
		all = all && p.matching.affinity.get(key, value) > 0
	}
	return all || len(p.matching.affinity) == 0 && matchesAll(p.terms.affinity, pod)
}

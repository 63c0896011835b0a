package podtopologyspread

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/scheduler/framework"
)

// Reasons in events, as upstream words them.
const (
	reasonSkew  = "node(s) didn't match pod topology spread constraints"
	reasonLabel = reasonSkew + " (missing required label)"
)

const filterKey = name + "/filter"

var (
	rejectSkew  = framework.NewRejection(name, framework.Unschedulable, reasonSkew)
	rejectLabel = framework.NewRejection(name, framework.UnschedulableAndUnresolvable, reasonLabel)
)

// preFilterState describes how the pods that match hard constraints are currently spread.
type preFilterState struct {
	constraints []constraint
	spread      spread
	// most has the largest number of pods that the pod's domain may already have for each constraint.
	most []int
}

// setMost computes the element of most for one constraint.
func (p *preFilterState) setMost(i int, pod *corev1.Pod) {
	c := &p.constraints[i]
	p.most[i] = p.spread.of(i).least(c.minDomains) + c.maxSkew
	if c.selector.Matches(labels.Set(pod.Labels)) {
		p.most[i]--
	}
}

// PreFilter counts the pods in each domain. It skips the plugin for a pod without hard constraints.
func (p Plugin) PreFilter(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) (map[string]bool, *framework.Status) {
	constraints, _, err := p.constraints(pod, corev1.DoNotSchedule)
	if err != nil {
		return nil, framework.AsStatus(err)
	}
	if len(constraints) == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	s := &preFilterState{constraints: constraints, most: make([]int, len(constraints))}
	s.spread = *p.hard.Get(newSpreadKey(pod.Pod, constraints, true), snapshot.Nodes, func(sum *spread, node *framework.NodeInfo, by int) {
		counted := hasKeys(node.Node, constraints)
		sum.add(constraints, func(*constraint) bool { return counted }, pod, node, by)
	})
	for i := range constraints {
		s.setMost(i, pod.Pod)
	}
	state.Write(filterKey, s)
	return nil, nil
}

// Clone implements framework.StateData.
func (p *preFilterState) Clone() framework.StateData {
	return &preFilterState{p.constraints, p.spread.clone(), slices.Clone(p.most)}
}

// UpdatePod implements framework.PreFilterExtensions.
func (Plugin) UpdatePod(state *framework.CycleState, pod, other *framework.PodInfo, node *corev1.Node, by int) {
	s := framework.Read[*preFilterState](state, filterKey)
	if !hasKeys(node, s.constraints) {
		return
	}
	for i := range s.constraints {
		if c := &s.constraints[i]; !c.selector.Empty() && c.matchesPod(pod.Pod, other.Pod) && c.includesNode(pod, node) {
			s.spread[i].add(node.Labels[c.key], 0, by)
			s.setMost(i, pod.Pod)
		}
	}
}

// Filter implements framework.FilterPlugin. It rejects the node if the pod would raise the skew
// above maxSkew.
func (Plugin) Filter(_ context.Context, state *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	s := framework.Read[*preFilterState](state, filterKey)
	for i := range s.constraints {
		value, ok := node.Node.Labels[s.constraints[i].key]
		if !ok {
			return rejectLabel
		}
		if s.spread[i][value].pods > s.most[i] {
			return rejectSkew
		}
	}
	return nil
}

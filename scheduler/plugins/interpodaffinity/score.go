package interpodaffinity

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/scheduler/framework"
)

const scoreKey = name + "/score"

// hardPodAffinityWeight is the weight of existing pods' required affinity to the pod. It is
// upstream's default for the argument of this name.
const hardPodAffinityWeight = 1

// preScoreState contains the sums of the weights of the pod's preferences about existing pods, and of
// their preferences about the pod.
type preScoreState struct{ own, existing topologySums }

// addWeights adds the weights of the terms that match the pod, multiplied by factor.
func (t *topologySums) addWeights(terms []framework.AffinityTerm, pod *corev1.Pod, namespace labels.Set, node *corev1.Node, factor int) {
	for i := range terms {
		if term := &terms[i]; term.Matches(pod, namespace) {
			t.add(node, term.TopologyKey, term.Weight*int64(factor))
		}
	}
}

// PreScore computes the preScoreState. It skips the plugin if there are no preferences.
func (p Plugin) PreScore(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot, _ []*framework.NodeInfo) *framework.Status {
	var s preScoreState
	if len(snapshot.NodesWithAffinity) > 0 {
		s.existing = p.existingPreferences(pod.Pod, snapshot)
	}
	if len(pod.Terms.PreferredAffinity) > 0 || len(pod.Terms.PreferredAntiAffinity) > 0 {
		terms, err := p.ownTerms(pod.Terms.PreferredAffinity, pod.Terms.PreferredAntiAffinity)
		if err != nil {
			return framework.AsStatus(err)
		}
		s.own = p.ownPreferences(terms, snapshot)
	}
	if len(s.own) == 0 && len(s.existing) == 0 {
		return framework.NewStatus(framework.Skip)
	}
	state.Write(scoreKey, s)
	return nil
}

func (p Plugin) existingPreferences(pod *corev1.Pod, snapshot *framework.Snapshot) topologySums {
	in := p.incoming(pod)
	return *p.sums.existingPreferred.Get(in, snapshot.NodesWithAffinity, func(sum *topologySums, node *framework.NodeInfo, by int) {
		for _, other := range node.PodsWithAffinity {
			sum.addMatches(other.Terms.Affinity, pod, in.namespaceLabels, node.Node, by*hardPodAffinityWeight)
			sum.addWeights(other.Terms.PreferredAffinity, pod, in.namespaceLabels, node.Node, by)
			sum.addWeights(other.Terms.PreferredAntiAffinity, pod, in.namespaceLabels, node.Node, -by)
		}
	})
}

func (p Plugin) ownPreferences(terms ownTerms, snapshot *framework.Snapshot) topologySums {
	return *p.sums.preferred.Get(terms, snapshot.Nodes, func(sum *topologySums, node *framework.NodeInfo, by int) {
		for _, other := range node.Pods {
			sum.addWeights(terms.affinity, other.Pod, nil, node.Node, by)
			sum.addWeights(terms.antiAffinity, other.Pod, nil, node.Node, -by)
		}
	})
}

// Score returns the sum of the preferences for the node's domains, which may be negative.
func (Plugin) Score(_ context.Context, state *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	s := framework.Read[preScoreState](state, scoreKey)
	return s.own.total(node.Node) + s.existing.total(node.Node), nil
}

// NormalizeScore implements framework.NormalizeScorePlugin. The worst node gets 0; if all scores
// are equal, all nodes do.
func (Plugin) NormalizeScore(_ context.Context, _ *framework.CycleState, _ *framework.PodInfo, scores []int64) *framework.Status {
	if len(scores) == 0 {
		return nil
	}
	least, most := slices.Min(scores), slices.Max(scores)
	for i, score := range scores {
		if scores[i] = 0; most > least {
			scores[i] = int64(float64(framework.MaxScore) * (float64(score-least) / float64(most-least)))
		}
	}
	return nil
}

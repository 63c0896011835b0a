package load

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/test/bench/compare"
)

const (
	affinityNodes = 1000
	// affinityPods is the number of pods of each case. With required anti-affinity, they fill all nodes.
	affinityPods = affinityNodes
	zones        = 3
)

var (
	replicaLabels = map[string]string{"app": "replica"}
	replicas      = &metav1.LabelSelector{MatchLabels: replicaLabels}

	sameZone      = []corev1.PodAffinityTerm{{TopologyKey: corev1.LabelTopologyZone, LabelSelector: replicas}}
	sameNode      = []corev1.PodAffinityTerm{{TopologyKey: corev1.LabelHostname, LabelSelector: replicas}}
	maybeSameNode = []corev1.WeightedPodAffinityTerm{{Weight: 1, PodAffinityTerm: sameNode[0]}}
)

func overZones(action corev1.UnsatisfiableConstraintAction) []corev1.TopologySpreadConstraint {
	return []corev1.TopologySpreadConstraint{{TopologyKey: corev1.LabelTopologyZone, MaxSkew: 5, WhenUnsatisfiable: action, LabelSelector: replicas}}
}

// affinityCases follow upstream's test/integration/scheduler_perf.
var affinityCases = []struct {
	name     string
	affinity *corev1.Affinity
	spread   []corev1.TopologySpreadConstraint
}{
	{name: "no constraints"},
	{name: "required spreading over zones", spread: overZones(corev1.DoNotSchedule)},
	{name: "preferred spreading over zones", spread: overZones(corev1.ScheduleAnyway)},
	{name: "required affinity in a zone", affinity: &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: sameZone}}},
	{name: "required anti-affinity on a node", affinity: &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: sameNode}}},
	{name: "preferred affinity on a node", affinity: &corev1.Affinity{PodAffinity: &corev1.PodAffinity{PreferredDuringSchedulingIgnoredDuringExecution: maybeSameNode}}},
	{name: "preferred anti-affinity on a node", affinity: &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{PreferredDuringSchedulingIgnoredDuringExecution: maybeSameNode}}},
}

// affinities measures the scheduling of pods that depend on each other. Each case has its own
// namespace. Its pods stay, so that later cases find a cluster that is in use.
func (c *Client) affinities(ctx context.Context) error {
	if err := each(ctx, 0, affinityNodes, c.newNode); err != nil {
		return err
	}
	if err := c.awaitNodes(ctx, affinityNodes); err != nil {
		return err
	}
	for i, tc := range affinityCases {
		namespace := fmt.Sprintf("affinity-%d", i)
		if err := c.newNamespace(ctx, namespace); err != nil {
			return err
		}
		took, err := c.schedule(ctx, namespace, affinityPods, func(name string) *corev1.Pod {
			p := newPod(name)
			p.Labels, p.Spec.Affinity, p.Spec.TopologySpreadConstraints = replicaLabels, tc.affinity, tc.spread
			return p
		})
		if err != nil {
			return fmt.Errorf("%s: %w", tc.name, err)
		}
		c.add(compare.Series{Group: "Affinity and spreading", Name: "one pod per node, " + tc.name, Unit: "s", Of: "nodes"}, affinityNodes, took.Seconds())
	}
	return nil
}

// Package podtopologyspread provides the plugin that spreads similar pods over nodes, zones and
// other domains according to their constraints. Pods without constraints are spread over nodes and
// zones on a best-effort basis if they belong to a Service, ReplicaSet, ReplicationController or
// StatefulSet.
//
// See KEP-895, KEP-1258 (default constraints), KEP-3022 (minDomains), KEP-3094 (inclusion policies)
// and KEP-3243 (matchLabelKeys).
package podtopologyspread

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

const name = "PodTopologySpread"

// defaults contains upstream's constraints for pods that have none. They never prevent scheduling.
var defaults = []corev1.TopologySpreadConstraint{
	{TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.ScheduleAnyway, MaxSkew: 3},
	{TopologyKey: corev1.LabelTopologyZone, WhenUnsatisfiable: corev1.ScheduleAnyway, MaxSkew: 5},
}

// Plugin is the PodTopologySpread plugin.
type Plugin struct {
	owners owners
	// hard and soft contain the spread of recent pods' constraints for Filter and Score.
	hard *framework.Sums[spread]
	soft *framework.Sums[softSpread]
}

// New returns the plugin, which uses informers to find the services and controllers of pods.
func New(informers informers.Factory) Plugin {
	return Plugin{newOwners(informers), &framework.Sums[spread]{}, &framework.Sums[softSpread]{}}
}

// Name implements framework.Plugin.
func (Plugin) Name() string { return name }

// Caches implements framework.InformedPlugin.
func (p Plugin) Caches() []cache.DoneChecker { return p.owners.synced }

// constraints returns the pod's constraints with this action, or the defaults if the pod has no
// constraints at all. own reports whether they are the pod's own.
func (p Plugin) constraints(pod *framework.PodInfo, action corev1.UnsatisfiableConstraintAction) (list []constraint, own bool, err error) {
	if spec := pod.Pod.Spec.TopologySpreadConstraints; len(spec) > 0 {
		list, err = parse(spec, pod.Pod.Labels, action)
		return list, true, err
	}
	if list, err = parse(defaults, pod.Pod.Labels, action); len(list) == 0 || err != nil {
		return nil, false, err
	}
	selector := p.owners.selector(pod.Pod)
	if selector.Empty() {
		return nil, false, nil
	}
	for i := range list {
		list[i].selector = selector
	}
	return list, false, nil
}

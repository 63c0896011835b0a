// Package volumezone provides the plugin that keeps pods in the zone and region of their volumes, if the
// volumes have labels that say so.
package volumezone

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

const reason = "node(s) had no available volume zone"

// topologyLabels maps the labels to their current names.
var topologyLabels = map[string]string{
	corev1.LabelTopologyZone: corev1.LabelTopologyZone, corev1.LabelFailureDomainBetaZone: corev1.LabelTopologyZone,
	corev1.LabelTopologyRegion: corev1.LabelTopologyRegion, corev1.LabelFailureDomainBetaRegion: corev1.LabelTopologyRegion,
}

// Plugin is the VolumeZone plugin.
type Plugin struct {
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
}

// New returns the plugin.
func New(f informers.Factory) Plugin {
	return Plugin{f.PersistentVolumeClaims().Lister(), f.PersistentVolumes().Lister()}
}

// Name implements framework.Plugin.
func (Plugin) Name() string { return "VolumeZone" }

const stateKey = "VolumeZone"

// requirement is a label of a volume and the values that a node may have.
type requirement struct {
	label  string
	values []string
}

// PreFilter implements framework.PreFilterPlugin. VolumeBinding rejects pods whose claims are missing or
// have no volume.
func (p Plugin) PreFilter(_ context.Context, cycle *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) (map[string]bool, *framework.Status) {
	var all []requirement
	for i := range pod.Pod.Spec.Volumes {
		source := pod.Pod.Spec.Volumes[i].PersistentVolumeClaim
		if source == nil {
			continue
		}
		claim, err := p.claims.PersistentVolumeClaims(pod.Pod.Namespace).Get(source.ClaimName)
		if err == nil && claim.Spec.VolumeName != "" {
			var v *corev1.PersistentVolume
			if v, err = p.volumes.Get(claim.Spec.VolumeName); err == nil {
				all = append(all, requirements(v)...)
			}
		}
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, framework.AsStatus(err)
		}
	}
	if len(all) == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	cycle.Write(stateKey, all)
	return nil, nil
}

// requirements returns the requirements of a volume's labels. Several values are separated by "__".
func requirements(v *corev1.PersistentVolume) (all []requirement) {
	for label := range topologyLabels {
		if value, ok := v.Labels[label]; ok {
			all = append(all, requirement{label, strings.Split(value, "__")})
		}
	}
	return all
}

// Filter implements framework.FilterPlugin. Nodes without any zone or region are in the only one.
func (Plugin) Filter(_ context.Context, cycle *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	labels := node.Node.Labels
	if !hasTopology(labels) {
		return nil
	}
	for _, r := range framework.Read[[]requirement](cycle, stateKey) {
		if !slices.Contains(r.values, cmp.Or(labels[r.label], labels[topologyLabels[r.label]])) {
			return framework.NewStatus(framework.UnschedulableAndUnresolvable, reason)
		}
	}
	return nil
}

func hasTopology(labels map[string]string) bool {
	for l := range topologyLabels {
		if labels[l] != "" {
			return true
		}
	}
	return false
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	switch {
	case ev.Action&framework.ClaimChanged != 0:
		return framework.UsesClaim(pod.Pod, ev)
	case ev.Action&framework.VolumeChanged != 0:
		old, _ := ev.Old.(*corev1.PersistentVolume)
		now, ok := ev.New.(*corev1.PersistentVolume)
		return ok && (old == nil || !maps.Equal(old.Labels, now.Labels))
	}
	return ev.Action&(framework.NodeAdded|framework.NodeLabelsChanged) != 0
}

// Package volumerestrictions provides the plugin that keeps pods apart that cannot use a volume at the
// same time: claims with the access mode ReadWriteOncePod have one pod in the cluster, and some network
// disks have one pod that writes.
package volumerestrictions

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

// Reasons in events, as upstream words them.
const (
	reasonDisk = "node(s) had no available disk"
	reasonPod  = "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod"
)

// Plugin is the VolumeRestrictions plugin.
type Plugin struct {
	claims corelisters.PersistentVolumeClaimLister
}

// New returns the plugin.
func New(f informers.Factory) Plugin { return Plugin{f.PersistentVolumeClaims().Lister()} }

// Name implements framework.Plugin.
func (Plugin) Name() string { return "VolumeRestrictions" }

const stateKey = "VolumeRestrictions"

// state contains the pod's claims that only one pod can use, and how often other pods with a node use
// them.
type state struct {
	claims []string
	users  int
}

// Clone implements framework.StateData.
func (s *state) Clone() framework.StateData {
	c := *s
	return &c
}

// uses returns how often the pod, which is in the same namespace, uses the claims.
func (s *state) uses(pod *corev1.Pod) (n int) {
	for i := range pod.Spec.Volumes {
		if c := pod.Spec.Volumes[i].PersistentVolumeClaim; c != nil && slices.Contains(s.claims, c.ClaimName) {
			n++
		}
	}
	return n
}

// PreFilter implements framework.PreFilterPlugin.
func (p Plugin) PreFilter(_ context.Context, cycle *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) (map[string]bool, *framework.Status) {
	s, disks := &state{}, false
	for i := range pod.Pod.Spec.Volumes {
		v := &pod.Pod.Spec.Volumes[i]
		disks = disks || isDisk(v)
		if v.PersistentVolumeClaim == nil {
			continue
		}
		claim, err := p.claims.PersistentVolumeClaims(pod.Pod.Namespace).Get(v.PersistentVolumeClaim.ClaimName)
		if apierrors.IsNotFound(err) {
			return nil, framework.NewStatus(framework.UnschedulableAndUnresolvable, err.Error())
		}
		if err != nil {
			return nil, framework.AsStatus(err)
		}
		if slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteOncePod) {
			s.claims = append(s.claims, claim.Name)
		}
	}
	if len(s.claims) > 0 {
		for _, node := range snapshot.Nodes {
			for _, other := range node.Pods {
				if other.Pod.Namespace == pod.Pod.Namespace {
					s.users += s.uses(other.Pod)
				}
			}
		}
	}
	if !disks && s.users == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	cycle.Write(stateKey, s)
	return nil, nil
}

// UpdatePod implements framework.PreFilterExtensions.
func (Plugin) UpdatePod(cycle *framework.CycleState, pod, other *framework.PodInfo, _ *corev1.Node, by int) {
	if s := framework.Read[*state](cycle, stateKey); s != nil && other.Pod.Namespace == pod.Pod.Namespace {
		s.users += by * s.uses(other.Pod)
	}
}

// Filter implements framework.FilterPlugin. Preemption can help in both cases.
func (Plugin) Filter(_ context.Context, cycle *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	if slices.ContainsFunc(node.Pods, func(other *framework.PodInfo) bool { return conflicts(pod.Pod, other.Pod) }) {
		return framework.NewStatus(framework.Unschedulable, reasonDisk)
	}
	if s := framework.Read[*state](cycle, stateKey); s != nil && s.users > 0 {
		return framework.NewStatus(framework.Unschedulable, reasonPod)
	}
	return nil
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	switch {
	case ev.Action&framework.NodeAdded != 0:
		return true
	case ev.Action&framework.ClaimChanged != 0:
		return ev.Old == nil && framework.UsesClaim(pod.Pod, ev)
	case ev.Action&framework.PodDeleted == 0:
		return false
	}
	gone, ok := ev.Old.(*corev1.Pod)
	return ok && (conflicts(pod.Pod, gone) || gone.Namespace == pod.Pod.Namespace && sharesClaim(pod.Pod, gone))
}

func sharesClaim(a, b *corev1.Pod) bool {
	s := &state{}
	for i := range a.Spec.Volumes {
		if c := a.Spec.Volumes[i].PersistentVolumeClaim; c != nil {
			s.claims = append(s.claims, c.ClaimName)
		}
	}
	return s.uses(b) > 0
}

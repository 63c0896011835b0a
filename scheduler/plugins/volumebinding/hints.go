package volumebinding

import (
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/volumes"
	"skiff/scheduler/framework"
)

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (p *Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	switch {
	case ev.Action&framework.ClaimChanged != 0:
		return framework.UsesClaim(pod.Pod, ev) || p.copies(pod.Pod, ev)
	case ev.Action&framework.VolumeChanged != 0:
		v, ok := ev.New.(*corev1.PersistentVolume)
		return ok && (v.Spec.ClaimRef == nil || uses(pod.Pod, v.Spec.ClaimRef))
	case ev.Action&framework.StorageClassChanged != 0:
		old, ok := ev.Old.(*storagev1.StorageClass)
		now, _ := ev.New.(*storagev1.StorageClass)
		return !ok || now != nil && !equality.Semantic.DeepEqual(old.AllowedTopologies, now.AllowedTopologies)
	case ev.Action&framework.CSIChanged != 0:
		return addsCapacity(ev)
	}
	return ev.Action&(framework.NodeAdded|framework.NodeLabelsChanged) != 0
}

func uses(pod *corev1.Pod, ref *corev1.ObjectReference) bool {
	for name := range volumes.Claims(pod) {
		if name == ref.Name && pod.Namespace == ref.Namespace {
			return true
		}
	}
	return false
}

// addsCapacity reports whether a driver has more storage than before, or no longer publishes how much.
func addsCapacity(ev framework.ClusterEvent) bool {
	switch now := ev.New.(type) {
	case *storagev1.CSIDriver:
		return !ptr.Deref(now.Spec.StorageCapacity, false)
	case *storagev1.CSIStorageCapacity:
		limit := limitOf(now)
		old, ok := ev.Old.(*storagev1.CSIStorageCapacity)
		return limit != nil && (!ok || limitOf(old) == nil || limit.Cmp(*limitOf(old)) > 0)
	}
	return false
}

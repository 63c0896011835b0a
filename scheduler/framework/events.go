package framework

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
)

// ActionType is a kind of change that may make a pod schedulable.
type ActionType uint32

const (
	NodeAdded ActionType = 1 << iota
	NodeDeleted
	NodeAllocatableChanged
	NodeLabelsChanged
	NodeTaintsChanged
	NodeUnschedulableChanged
	// PodAssigned means that a pod was assigned to a node.
	PodAssigned
	// PodLabelsChanged means that the labels of an assigned pod changed.
	PodLabelsChanged
	// PodDeleted means that an assigned pod was deleted or terminated.
	PodDeleted
	// PodScaledDown means that an assigned pod's requests were reduced in place.
	PodScaledDown
	// PodUpdated means that the pending pod itself was updated.
	PodUpdated
	// ClaimChanged, VolumeChanged and StorageClassChanged mean that a PersistentVolumeClaim, a
	// PersistentVolume or a StorageClass was created or updated.
	ClaimChanged
	VolumeChanged
	StorageClassChanged
	// CSIChanged means that a CSINode, CSIDriver or CSIStorageCapacity was created or updated, or that a
	// VolumeAttachment was deleted.
	CSIChanged
	// ResourceClaimChanged means that a ResourceClaim was created, updated or deleted.
	ResourceClaimChanged
	// DeviceClassChanged means that a DeviceClass was created, updated or deleted.
	DeviceClassChanged
	// DevicesChanged means that a ResourceSlice or a DeviceTaintRule changed, or that the scheduler has
	// given up an allocation. The event has no objects.
	DevicesChanged
)

// ClusterEvent is one change in the cluster. Old and New are pointers to the object; Old is nil for an
// addition and New for a deletion.
type ClusterEvent struct {
	Action   ActionType
	Old, New any
}

// Nodes returns the node's old and new state. ok is false for a pod event.
func (c ClusterEvent) Nodes() (old, now *corev1.Node, ok bool) { return objects[*corev1.Node](c) }

// Pods returns the pod's old and new state. ok is false for a node event.
func (c ClusterEvent) Pods() (old, now *corev1.Pod, ok bool) { return objects[*corev1.Pod](c) }

func objects[T any](e ClusterEvent) (old, now T, ok bool) {
	old, isOld := e.Old.(T)
	now, isNew := e.New.(T)
	return old, now, isOld || isNew
}

// QueueingHintPlugin is a plugin that can tell which events may make a pod that it rejected
// schedulable. Pods rejected by other plugins are retried after any event.
type QueueingHintPlugin interface {
	Plugin
	// IsSchedulableAfter reports whether pod may pass this plugin after ev. It is called for each
	// pending pod that the plugin rejected, so it must be cheap. When in doubt, it returns true.
	IsSchedulableAfter(pod *PodInfo, ev ClusterEvent) bool
}

// ObserverPlugin is a plugin that needs to know of changes of claims and volumes, apart from pods that it
// has rejected.
type ObserverPlugin interface {
	Plugin
	// Observe is called for each event with the action ClaimChanged or VolumeChanged. It must not block.
	Observe(ClusterEvent)
}

// InformedPlugin is a plugin that needs additional informers. The scheduler starts once they have
// synced.
type InformedPlugin interface {
	Plugin
	Caches() []cache.DoneChecker
}

package scheduler

import (
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/volumedata"
	"skiff/scheduler/framework"
)

// volumeHandlers are the event handlers for claims, volumes and CSI drivers. They are added with the first
// pod that needs them. Only the scheduling loop uses this type.
type volumeHandlers struct {
	watching bool
	remove   []func()
}

func (h *volumeHandlers) stop() {
	for _, remove := range h.remove {
		remove()
	}
}

// watchVolumes passes changes of claims, volumes and storage classes to the plugins and the queue.
func (s *Scheduler) watchVolumes() {
	if s.volumes.watching {
		return
	}
	s.volumes.watching = true
	watchFor[*corev1.PersistentVolumeClaim](s, s.informers.PersistentVolumeClaims().Informer(), framework.ClaimChanged)
	watchFor[*corev1.PersistentVolume](s, s.informers.PersistentVolumes().Informer(), framework.VolumeChanged)
	watchFor[*storagev1.StorageClass](s, s.informers.StorageClasses().Informer(), framework.StorageClassChanged)
}

// watchCSI passes changes of CSI drivers to the queue.
func (s *Scheduler) watchCSI() {
	watchFor[*storagev1.CSINode](s, s.informers.CSINodes().Informer(), framework.CSIChanged)
	watchFor[*storagev1.CSIDriver](s, s.informers.CSIDrivers().Informer(), framework.CSIChanged)
	watchFor[*storagev1.CSIStorageCapacity](s, s.informers.CSIStorageCapacities().Informer(), framework.CSIChanged)
	watchFor[*storagev1.VolumeAttachment](s, s.informers.VolumeAttachments().Informer(), framework.CSIChanged)
}

// watchFor passes the events of an informer on. Of deletions, only those of claims, volumes and
// attachments matter: waiting pods must know, and nodes have room for other volumes.
func watchFor[T any](s *Scheduler, informer cache.SharedIndexInformer, action framework.ActionType) {
	changed := func(old, now any) {
		ev := framework.ClusterEvent{Action: action, Old: old, New: now}
		if action&(framework.ClaimChanged|framework.VolumeChanged) != 0 {
			s.framework.Observe(ev)
		}
		s.hurryUsers(old, now)
		if _, detached := old.(*storagev1.VolumeAttachment); now != nil || detached {
			s.queue.MoveOnEvent(ev)
		}
	}
	handler, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { changed(nil, o) },
		UpdateFunc: changed,
		DeleteFunc: func(o any) {
			if old, ok := informers.Deleted[T](o); ok {
				changed(old, nil)
			}
		},
	})
	if err != nil {
		slog.Error("cannot watch volumes: pods that wait for them are only retried after minutes", "err", err)
		return
	}
	s.volumes.remove = append(s.volumes.remove, func() { _ = informer.RemoveEventHandler(handler) })
}

// hurryUsers keeps the backoff from adding to the downtime of pods whose volume has just arrived on a node.
func (s *Scheduler) hurryUsers(old, now any) {
	was, _ := old.(*corev1.PersistentVolume)
	v, _ := now.(*corev1.PersistentVolume)
	if was == nil || v == nil || v.Spec.ClaimRef == nil || was.Annotations[volumedata.AnnotationUnavailable] == "" || v.Annotations[volumedata.AnnotationUnavailable] != "" {
		return
	}
	claim := &corev1.PersistentVolumeClaim{Namespace: v.Spec.ClaimRef.Namespace, Name: v.Spec.ClaimRef.Name}
	s.queue.Hurry(func(p *corev1.Pod) bool { return volumes.Uses(p, claim) })
}

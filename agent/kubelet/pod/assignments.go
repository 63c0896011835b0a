package pod

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/topology"
)

// ResourceManager gives containers CPUs and memory of their own, close to their devices.
type ResourceManager interface {
	// Manages reports whether the pod may get such CPUs or memory.
	Manages(pod *corev1.Pod) bool
	// Allocate allocates them, and the pod's devices. The error is a *topology.AdmissionError, or one of Devices.Allocate.
	Allocate(ctx context.Context, pod *corev1.Pod) error
	// Release frees the pod's CPUs and memory.
	Release(pod types.UID)
	// Pods returns the pods that have some.
	Pods() []types.UID
}

// onlyDevices is the ResourceManager of a node without policies.
type onlyDevices struct{ devices Devices }

func (onlyDevices) Manages(*corev1.Pod) bool { return false }
func (onlyDevices) Release(types.UID)        {}
func (onlyDevices) Pods() []types.UID        { return nil }
func (o onlyDevices) Allocate(ctx context.Context, pod *corev1.Pod) error {
	return o.devices.Allocate(ctx, pod)
}

// endAssignment rejects a pod that cannot get its CPUs or memory, unless another one is about to free some. Like
// upstream, this includes a pod that has run before, which only lacks them if the settings or the machine have changed.
func (w *worker) endAssignment(err error, frees bool) {
	var refused *topology.AdmissionError
	switch {
	case !errors.As(err, &refused):
		w.endDevices(err)
	case w.termination != nil:
	case frees:
		w.retryAfter(opDevices, deviceRetry)
		if w.deviceErr != refused.Message {
			w.deviceErr = refused.Message
			w.event(corev1.EventTypeWarning, refused.Reason, "Waiting for another pod to end: "+refused.Message)
		}
	default:
		// Containers that run keep their share of the node until they have stopped.
		w.admitted = len(w.runtime.containers) > 0
		w.reject(&rejection{refused.Reason, refused.Message})
	}
}

// freesAssignments reports whether a pod that is being deleted still has CPUs or memory of its own, or one that was
// deleted while the kubelet did not run. The scheduler may count them as free.
func (m *Manager) freesAssignments() bool {
	return slices.ContainsFunc(m.cfg.ResourceManager.Pods(), func(uid types.UID) bool {
		m.mu.Lock()
		w := m.workers[uid]
		m.mu.Unlock()
		if w == nil || !w.wanted.Load() {
			return true
		}
		s := w.snapshot.Load()
		return s == nil || s.pod == nil || s.removed || s.pod.DeletionTimestamp != nil
	})
}

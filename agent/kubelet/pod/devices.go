package pod

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
)

// Devices allocates the devices of device plugins to containers.
type Devices interface {
	// Manages reports whether a resource consists of such devices.
	Manages(resource corev1.ResourceName) bool
	// Allocate allocates devices to the pod's containers that do not have theirs yet. If it may succeed soon,
	// the error has a method Temporary that returns true.
	Allocate(ctx context.Context, pod *corev1.Pod) error
	// Prepare returns what a container needs to use its devices, nil if it has none.
	Prepare(ctx context.Context, pod types.UID, container string) (*pluginapi.ContainerAllocateResponse, error)
	Health(pod types.UID, container string) []corev1.ResourceStatus
	// Release frees the pod's devices.
	Release(pod types.UID)
	// Pods returns the pods that have devices.
	Pods() []types.UID
}

// noDevices is the Devices of a node without device plugins.
type noDevices struct{}

func (noDevices) Manages(corev1.ResourceName) bool                 { return false }
func (noDevices) Allocate(context.Context, *corev1.Pod) error      { return nil }
func (noDevices) Health(types.UID, string) []corev1.ResourceStatus { return nil }
func (noDevices) Release(types.UID)                                {}
func (noDevices) Pods() []types.UID                                { return nil }
func (noDevices) Prepare(context.Context, types.UID, string) (*pluginapi.ContainerAllocateResponse, error) {
	return nil, nil
}

// deviceRetry is the delay before devices are allocated again, unless the node's devices change earlier.
const deviceRetry = 10 * time.Second

// reasonDevices is why the containers of a pod that has run before are waiting.
const reasonDevices = "WaitingForDevices"

// hasDevices reports whether the pod has its devices, and the CPUs and memory that it gets for itself. If not, it starts their allocation.
func (w *worker) hasDevices() bool {
	if w.allocated || !w.m.wantsDevices(w.pod) && !w.m.cfg.ResourceManager.Manages(w.pod) {
		w.allocated = true
		return true
	}
	if w.op != nil || !w.retryDue(opDevices) {
		return false
	}
	pod, m := w.pod, w.m
	w.begin(opDevices, "", func(ctx context.Context) func(*worker) {
		frees := m.freesAssignments()
		err := m.cfg.ResourceManager.Allocate(ctx, pod)
		return func(w *worker) { w.endAssignment(err, frees) }
	})
	return false
}

func (m *Manager) wantsDevices(pod *corev1.Pod) bool {
	for name := range podRequests(pod) {
		if isExtended(name) && m.cfg.Devices.Manages(name) {
			return true
		}
	}
	return false
}

// endDevices rejects a new pod whose devices are not available, so that its controller can create another one
// elsewhere. A pod that has run before waits for them. Others wait if a pod that is ending may free some, and
// until the device plugins had time to start after the kubelet.
func (w *worker) endDevices(err error) {
	var soon interface{ Temporary() bool }
	switch {
	case err == nil:
		w.allocated, w.deviceErr = true, ""
		maps.DeleteFunc(w.waiting, func(_ string, r waitingReason) bool { return r.reason == reasonDevices })
	case w.termination != nil || w.m.ctx.Err() != nil:
	case len(w.runtime.containers)+len(w.runtime.sandboxes) == 0 && !(errors.As(err, &soon) && soon.Temporary()) && !w.m.freesDevices():
		w.admitted = false
		w.reject(&rejection{"UnexpectedAdmissionError", fmt.Sprintf("Allocate failed due to %v, which is unexpected", err)})
	default:
		w.retryAfter(opDevices, deviceRetry)
		if w.deviceErr != err.Error() {
			w.deviceErr = err.Error()
			w.event(corev1.EventTypeWarning, "FailedAllocateDevices", "Waiting for devices: "+w.deviceErr)
		}
		for i := range w.pod.Spec.Containers {
			w.waiting[w.pod.Spec.Containers[i].Name] = waitingReason{reasonDevices, w.deviceErr}
		}
	}
}

// freesDevices reports whether a pod that is being deleted still has devices. If the deletion was forced, the
// scheduler counts them as free.
func (m *Manager) freesDevices() bool {
	frees := false
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.pod != nil && s.admitted && !s.done && (s.removed || s.pod.DeletionTimestamp != nil) {
			frees = frees || m.wantsDevices(s.pod)
		}
	})
	return frees
}

// setDeviceHealth sets the health of the container's devices. The status of a pod that has ended keeps it,
// because it may be the reason for the end.
func (w *worker) setDeviceHealth(s, before *corev1.ContainerStatus) {
	s.AllocatedResourcesStatus = append(w.m.cfg.Devices.Health(w.uid, s.Name), w.m.cfg.Claims.Health(w.uid, s.Name)...)
	if before != nil && w.termination != nil && len(s.AllocatedResourcesStatus) < len(before.AllocatedResourcesStatus) {
		s.AllocatedResourcesStatus = before.AllocatedResourcesStatus
	}
}

// DevicesChanged lets pods that wait for devices try again.
func (m *Manager) DevicesChanged() {
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.waitsForDevices {
			w.post(func(w *worker) { delete(w.retryAt, opDevices) })
		}
	})
}

// HealthChanged updates the statuses of pods whose devices have another health.
func (m *Manager) HealthChanged(pods []types.UID) {
	for _, uid := range pods {
		m.notify(uid, nil)
	}
}

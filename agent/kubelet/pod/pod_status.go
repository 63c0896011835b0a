package pod

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/order"
)

// updateStatus computes the pod's status from the state of its containers.
func (w *worker) updateStatus() {
	if w.pod == nil {
		return
	}
	old := *w.lastStatus()
	if isTerminal(w.pod.Status.Phase) && !w.hasStatus && len(w.runtime.alive()) == 0 {
		// The pod ended before the kubelet started: keep its status.
		w.status, w.hasStatus = *w.pod.Status.DeepCopy(), true
		return
	}
	s := w.compute(&old)
	w.m.terminations.add(&old, &s)
	w.status, w.hasStatus = s, true
}

// lastStatus returns the status that was computed last, or else the one in the API.
func (w *worker) lastStatus() *corev1.PodStatus {
	switch {
	case w.hasStatus:
		return &w.status
	case w.mirror != nil:
		return &w.mirror.Status
	}
	return &w.pod.Status
}

// compute returns the pod's status. old is the previous one.
func (w *worker) compute(old *corev1.PodStatus) corev1.PodStatus {
	pod := w.pod
	s := corev1.PodStatus{
		ObservedGeneration: pod.Generation,
		QOSClass:           container.QOS(pod),
		NominatedNodeName:  pod.Status.NominatedNodeName,
		StartTime:          old.StartTime,
	}
	if s.StartTime == nil {
		now := metav1.Now().Rfc3339Copy()
		s.StartTime = &now
	}
	if w.termination != nil && w.termination.reason != "" && len(w.runtime.containers) == 0 && !w.admitted && !w.holdsClaims() {
		return w.rejectedStatus(s)
	}
	k := containerKind{hasInit: len(pod.Spec.InitContainers) > 0, restartingAll: wasRestartingAll(old)}
	s.ContainerStatuses = w.containerStatuses(pod.Spec.Containers, old.ContainerStatuses, k)
	s.InitContainerStatuses = w.containerStatuses(pod.Spec.InitContainers, old.InitContainerStatuses, k.of(true))
	if n := len(pod.Spec.EphemeralContainers); n > 0 {
		specs := make([]corev1.Container, n)
		for i := range specs {
			specs[i] = corev1.Container(pod.Spec.EphemeralContainers[i].EphemeralContainerCommon)
		}
		s.EphemeralContainerStatuses = w.containerStatuses(specs, old.EphemeralContainerStatuses, containerKind{hasInit: k.hasInit})
	}
	w.setPhase(&s, old)
	w.setAddresses(&s, old)
	w.setResources(&s, old)
	w.setConditions(&s, old)
	return s
}

// rejectedStatus returns the status of a pod that was not admitted.
func (w *worker) rejectedStatus(s corev1.PodStatus) corev1.PodStatus {
	s.Phase, s.Reason, s.Message = w.termination.phase, w.termination.reason, w.termination.message
	s.Conditions = othersConditions(w.pod.Status.Conditions)
	return s
}

// setAddresses sets the addresses of the host and the pod. The pod keeps its addresses after its
// sandbox has stopped.
func (w *worker) setAddresses(s *corev1.PodStatus, old *corev1.PodStatus) {
	nodeIPs := w.m.nodeIP()
	for _, ip := range nodeIPs {
		s.HostIPs = append(s.HostIPs, corev1.HostIP{IP: ip.String()})
	}
	s.HostIP = s.HostIPs[0].IP
	ips := w.podIPs()
	if len(ips) == 0 {
		s.PodIP, s.PodIPs = old.PodIP, old.PodIPs
		return
	}
	slices.SortStableFunc(ips, func(a, b string) int {
		// The family of the node's primary address comes first.
		want := nodeIPs[0].Is6()
		return order.TrueFirst(strings.Contains(a, ":") == want, strings.Contains(b, ":") == want)
	})
	s.PodIP = ips[0]
	for _, ip := range ips {
		s.PodIPs = append(s.PodIPs, corev1.PodIP{IP: ip})
	}
}

// timeOf converts the runtime's nanoseconds to the API's whole seconds.
func timeOf(ns int64) metav1.Time {
	if ns == 0 {
		return metav1.Time{}
	}
	return metav1.NewTime(time.Unix(0, ns)).Rfc3339Copy()
}

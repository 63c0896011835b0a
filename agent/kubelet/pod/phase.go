package pod

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
)

// setPhase sets the pod's phase. A pod never leaves a final phase, and never enters one while a
// container is running, while all of them are being restarted, or while its ResourceClaims are prepared.
func (w *worker) setPhase(s *corev1.PodStatus, old *corev1.PodStatus) {
	all := slices.Concat(s.ContainerStatuses, s.InitContainerStatuses)
	ended := w.termination != nil && w.idle()
	s.Phase = phase(w.pod, all, ended, w.regularStarted())
	if w.termination != nil && w.termination.phase != "" {
		s.Phase, s.Reason, s.Message = w.termination.phase, w.termination.reason, w.termination.message
	}
	switch {
	case isTerminal(old.Phase):
		s.Phase = old.Phase
	case isTerminal(w.pod.Status.Phase) && !isStatic(w.pod):
		s.Phase = w.pod.Status.Phase
	case ended && !isTerminal(s.Phase) && !isStatic(w.pod) && w.termination.phase == "":
		// The pod was terminated before its containers ran.
		s.Phase = endPhase(w.pod, s)
	}
	ends := isTerminal(s.Phase) && !isTerminal(old.Phase)
	busy := ends && (!w.idle() || w.termination == nil && (w.restartingAll() || w.restartingForChange()))
	if w.phaseWithheld = ends && !busy && w.holdsClaims(); busy || w.phaseWithheld {
		s.Phase, s.Reason, s.Message = old.Phase, old.Reason, old.Message
		s.Phase = cmp.Or(s.Phase, corev1.PodPending)
		return
	}
	if s.Phase == old.Phase && s.Reason == "" && s.Message == "" {
		s.Reason, s.Message = old.Reason, old.Message
	}
}

// endPhase returns the final phase of a pod that was stopped: Succeeded if all main containers
// exited with 0, otherwise Failed.
func endPhase(pod *corev1.Pod, s *corev1.PodStatus) corev1.PodPhase {
	if len(s.ContainerStatuses) < len(pod.Spec.Containers) {
		return corev1.PodFailed
	}
	for i := range s.ContainerStatuses {
		if t := s.ContainerStatuses[i].State.Terminated; t == nil || t.ExitCode != 0 {
			return corev1.PodFailed
		}
	}
	return corev1.PodSucceeded
}

// regularStarted reports whether a main container was started in the current sandbox.
func (w *worker) regularStarted() bool {
	if len(w.runtime.sandboxes) == 0 {
		return false
	}
	for i := range w.pod.Spec.Containers {
		if c := w.runtime.latestIn(w.runtime.sandboxes[0].Id, w.pod.Spec.Containers[i].Name); c != nil && c.StartedAt > 0 {
			return true
		}
	}
	return false
}

// phase computes the pod's phase from its containers' states.
func phase(pod *corev1.Pod, statuses []corev1.ContainerStatus, ended, initialized bool) corev1.PodPhase {
	t := tally{pod: pod, statuses: statuses}
	for i := range pod.Spec.InitContainers {
		if c := &pod.Spec.InitContainers[i]; container.IsSidecar(c) {
			t.sidecar(c)
		} else {
			t.init(c)
		}
	}
	for i := range pod.Spec.Containers {
		t.main(&pod.Spec.Containers[i])
	}
	switch {
	case t.initFailedForGood > 0:
		return corev1.PodFailed
	case t.initPending > 0, t.sidecarPending > 0 && !initialized, t.waiting > 0:
		return corev1.PodPending
	case t.running > 0 && t.unknown == 0:
		return corev1.PodRunning
	case t.running == 0 && t.stopped > 0 && t.unknown == 0:
		if !(ended && !isStatic(pod)) && t.stopped != t.stoppedForGood {
			return corev1.PodRunning
		}
		if t.stopped == t.succeeded {
			return corev1.PodSucceeded
		}
		return corev1.PodFailed
	}
	return corev1.PodPending
}

// tally counts containers by state.
type tally struct {
	pod      *corev1.Pod
	statuses []corev1.ContainerStatus

	initPending, initFailedForGood, sidecarPending int
	running, waiting, unknown                      int
	stopped, stoppedForGood, succeeded             int
}

func (t *tally) find(name string) *corev1.ContainerStatus {
	for i := range t.statuses {
		if t.statuses[i].Name == name {
			return &t.statuses[i]
		}
	}
	return nil
}

func (t *tally) init(c *corev1.Container) {
	s := t.find(c.Name)
	var ended *corev1.ContainerStateTerminated
	switch {
	case s == nil:
	case s.State.Terminated != nil:
		ended = s.State.Terminated
	case s.State.Waiting != nil:
		ended = s.LastTerminationState.Terminated
	}
	if ended == nil {
		t.initPending++
	} else if ended.ExitCode != 0 && !willRestart(t.pod, c, ended) {
		t.initFailedForGood++
	} else if s.State.Terminated == nil || ended.ExitCode != 0 {
		t.initPending++
	}
}

func (t *tally) sidecar(c *corev1.Container) {
	s := t.find(c.Name)
	switch {
	case s == nil:
		t.unknown++
	case s.State.Running != nil:
		if !ptr.Deref(s.Started, false) {
			t.sidecarPending++
		}
		t.running++
	case s.State.Terminated != nil:
	case s.State.Waiting != nil:
		if s.LastTerminationState.Terminated == nil {
			t.sidecarPending++
			t.waiting++
		}
	default:
		t.sidecarPending++
		t.unknown++
	}
}

func (t *tally) main(c *corev1.Container) {
	s := t.find(c.Name)
	switch {
	case s == nil:
		t.unknown++
	case s.State.Running != nil:
		t.running++
	case s.State.Terminated != nil:
		t.stop(c, s.State.Terminated)
		if s.State.Terminated.ExitCode == 0 && s.State.Terminated.Reason != reasonShutdown {
			t.succeeded++
		}
	case s.State.Waiting != nil:
		if last := s.LastTerminationState.Terminated; last != nil {
			t.stop(c, last)
		} else {
			t.waiting++
		}
	default:
		t.unknown++
	}
}

func (t *tally) stop(c *corev1.Container, ended *corev1.ContainerStateTerminated) {
	t.stopped++
	if !willRestart(t.pod, c, ended) {
		t.stoppedForGood++
	}
}

func isTerminal(p corev1.PodPhase) bool { return p == corev1.PodFailed || p == corev1.PodSucceeded }

package pod

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// What the pod's status says about the end of a container is final. The runtime can know less later: a power cut takes
// the exits of the last second with it, a rebuilt database has no containers, and the files with termination messages
// are removed when the pod ends.

// recallEnds completes the runtime's state from the pod's status, before anything is decided or reported from it.
func (w *worker) recallEnds() {
	status := w.lastStatus()
	w.runtime.lost = nil
	for _, list := range [][]corev1.ContainerStatus{status.InitContainerStatuses, status.ContainerStatuses, status.EphemeralContainerStatuses} {
		for i := range list {
			w.recallEnd(list[i].State.Terminated)
			w.recallEnd(list[i].LastTerminationState.Terminated)
		}
	}
	w.recallEphemeral(status.EphemeralContainerStatuses)
	// A static pod starts over whatever its mirror pod says, and a restart of all containers removes them on purpose.
	if !isStatic(w.pod) && !wasRestartingAll(status) {
		w.recallLost(status.InitContainerStatuses, true)
		w.recallLost(status.ContainerStatuses, false)
	}
}

// recallEnd applies an end, which may be nil, to the instance that it is about.
func (w *worker) recallEnd(t *corev1.ContainerStateTerminated) {
	if t == nil {
		return
	}
	id := w.runtimeID(t.ContainerID)
	i := w.runtime.instance(id)
	if i == nil || i.State == stateRunning {
		return
	}
	w.terminationMessages[id] = t.Message
	if i.State == stateExited && i.ExitCode == t.ExitCode && timeOf(i.FinishedAt).Time.Equal(t.FinishedAt.Time) {
		return // the runtime's times are more precise
	}
	w.runtime.containers = slices.Clone(w.runtime.containers) // an operation may be reading them
	w.runtime.instance(id).ContainerStatus = endedAs(i.ContainerStatus, t)
}

// recallLost adds the containers that have ended for good, and that the runtime no longer has. Init containers that have
// succeeded are not among them, because they run again in each sandbox.
func (w *worker) recallLost(statuses []corev1.ContainerStatus, init bool) {
	for i := range statuses {
		s := &statuses[i]
		t := s.State.Terminated
		if t == nil || t.ContainerID == "" || init && t.ExitCode == 0 || w.runtime.latest(s.Name) != nil {
			continue
		}
		if c := w.spec(s.Name); c != nil && !willRestart(w.pod, c, t) {
			w.addLost(s.Name, t)
		}
	}
}

// recallEphemeral adds the ephemeral containers that have been started, and that the runtime no longer has. They never run
// twice. A log proves a start that has not reached the API.
func (w *worker) recallEphemeral(statuses []corev1.ContainerStatus) {
	for i := range w.pod.Spec.EphemeralContainers {
		name := w.pod.Spec.EphemeralContainers[i].Name
		if w.runtime.latest(name) != nil || w.op != nil && w.op.container == name {
			continue
		}
		var s corev1.ContainerStatus
		if at := slices.IndexFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Name == name }); at >= 0 {
			s = statuses[at]
		}
		switch {
		case s.State.Terminated != nil:
			w.addLost(name, s.State.Terminated)
		case s.ContainerID != "" || w.m.cfg.Node.RestartsFromLogs(w.pod, name) > 0:
			w.addLost(name, unknownEnd(s.ContainerID))
		}
	}
}

func (w *worker) addLost(name string, t *corev1.ContainerStateTerminated) {
	s := &runtimeapi.ContainerStatus{Id: w.runtimeID(t.ContainerID), Metadata: &runtimeapi.ContainerMetadata{Name: name}}
	w.runtime.lost = append(w.runtime.lost, instance{ContainerStatus: endedAs(s, t)})
}

// isLost reports whether the instance is one that addLost has added.
func (i *instance) isLost() bool { return i.sandbox == "" }

// unknownEnd returns what to report of a container whose end nobody has seen.
func unknownEnd(containerID string) *corev1.ContainerStateTerminated {
	return &corev1.ContainerStateTerminated{
		Reason: "ContainerStatusUnknown", Message: "The container could not be located when the pod was terminated", ExitCode: killedExit, ContainerID: containerID,
	}
}

// endedAs returns a copy of s with that end.
func endedAs(s *runtimeapi.ContainerStatus, t *corev1.ContainerStateTerminated) *runtimeapi.ContainerStatus {
	s = proto.CloneOf(s)
	s.State, s.ExitCode, s.Reason = stateExited, t.ExitCode, t.Reason
	s.StartedAt, s.FinishedAt = nanosOf(t.StartedAt), nanosOf(t.FinishedAt)
	return s
}

// nanosOf is the inverse of timeOf.
func nanosOf(t metav1.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// runtimeID returns the runtime's ID for a container ID of the API.
func (w *worker) runtimeID(id string) string {
	return strings.TrimPrefix(id, w.m.cfg.RuntimeName+"://")
}

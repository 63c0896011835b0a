package pod

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
)

// containerKind describes the containers whose statuses are computed.
type containerKind struct {
	// init is true for init containers, hasInit if the pod has any.
	init, hasInit bool
	// restartingAll is true if missing containers were removed to be restarted.
	restartingAll bool
}

// of returns a copy of k with init set.
func (c containerKind) of(init bool) containerKind {
	c.init = init
	return c
}

// notStarted returns the waiting state of a container that has not been started yet.
func (c containerKind) notStarted() *corev1.ContainerStateWaiting {
	if c.hasInit {
		return &corev1.ContainerStateWaiting{Reason: "PodInitializing"}
	}
	return &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}
}

// containerStatuses returns the statuses of the containers in specs. old holds their previous
// statuses.
func (w *worker) containerStatuses(specs []corev1.Container, old []corev1.ContainerStatus, k containerKind) []corev1.ContainerStatus {
	if len(specs) == 0 {
		return nil
	}
	out := make([]corev1.ContainerStatus, 0, len(specs))
	for i := range specs {
		c := &specs[i]
		var before *corev1.ContainerStatus
		for j := range old {
			if old[j].Name == c.Name {
				before = &old[j]
			}
		}
		s := w.containerStatus(c, before, k)
		if k.init && s.State.Terminated == nil && w.completedForGood(c, before) {
			s = *before
		}
		w.setReady(c, &s, k.init)
		if !k.init {
			w.setDeviceHealth(&s, before)
		}
		out = append(out, s)
	}
	if !k.init {
		slices.SortFunc(out, func(a, b corev1.ContainerStatus) int { return cmp.Compare(a.Name, b.Name) })
	}
	return out
}

// containerStatus returns one container's status. It describes the newest instance, with the
// previous instance as the last state. Without any instance, it is derived from the previous
// status.
func (w *worker) containerStatus(c *corev1.Container, before *corev1.ContainerStatus, k containerKind) corev1.ContainerStatus {
	var s corev1.ContainerStatus
	found := 0
	for i := range w.runtime.containers {
		inst := &w.runtime.containers[i]
		if inst.Metadata.GetName() != c.Name || found == 2 || w.isStarting(inst) {
			continue
		}
		if found == 0 {
			s = w.instanceStatus(c, inst, before, k)
		} else {
			s.LastTerminationState = w.instanceStatus(c, inst, before, k).State
			s.LastTerminationState.Waiting, s.LastTerminationState.Running = nil, nil
		}
		found++
	}
	if found == 0 && k.restartingAll && before != nil && before.State.Waiting == nil {
		s = restartAllStatus(c, before)
	} else if found == 0 {
		s = w.missingStatus(c, before, k)
	} else if found == 1 && before != nil {
		s.LastTerminationState = lastState(before, &s)
	}
	if s.VolumeMounts == nil {
		s.VolumeMounts = w.mountStatuses(c)
	}
	w.setInterrupted(&s)
	w.setWaiting(c, &s, k.init)
	return s
}

// isStarting reports whether an instance was created a moment ago, and is being started. As in upstream, it is not
// part of the status yet: clients take a higher restart count to mean that the container has run again.
func (w *worker) isStarting(inst *instance) bool {
	return inst.State == stateCreated && w.op != nil && w.op.name == opStart && w.op.container == inst.Metadata.GetName()
}

// lastState returns how the previous instance ended, so that this is known after its removal.
func lastState(before, now *corev1.ContainerStatus) corev1.ContainerState {
	if before.ContainerID != now.ContainerID && before.State.Terminated != nil {
		return before.State
	}
	return before.LastTerminationState
}

// instanceStatus returns the status of a container that exists in the runtime.
func (w *worker) instanceStatus(c *corev1.Container, inst *instance, before *corev1.ContainerStatus, k containerKind) corev1.ContainerStatus {
	s := corev1.ContainerStatus{
		Name: c.Name, RestartCount: int32(restartCount(inst)), ContainerID: w.m.id(inst.Id),
		Image: inst.GetImage().GetImage(), ImageID: inst.ImageRef,
	}
	if s.Image == "" || strings.HasPrefix(s.Image, "sha256:") {
		s.Image = cmp.Or(inst.GetImage().GetUserSpecifiedImage(), c.Image)
	}
	if before != nil {
		s.VolumeMounts = before.VolumeMounts
		s.RestartCount = max(s.RestartCount, before.RestartCount)
	}
	w.setContainerResources(c, &s, inst)
	if u := inst.GetUser().GetLinux(); u != nil {
		s.User = &corev1.ContainerUser{Linux: &corev1.LinuxContainerUser{UID: u.Uid, GID: u.Gid, SupplementalGroups: u.SupplementalGroups}}
	}
	switch {
	case inst.State == stateRunning && w.inPostStart(c.Name):
		s.State.Waiting = k.notStarted()
	case inst.State == stateRunning:
		s.State.Running = &corev1.ContainerStateRunning{StartedAt: timeOf(inst.StartedAt)}
	case inst.State == stateExited:
		// The runtime sets the reason: Completed, Error or OOMKilled. It has no start time for a start that failed or
		// was cut short, but clients subtract it from the finish time.
		s.State.Terminated = &corev1.ContainerStateTerminated{
			ExitCode: inst.ExitCode, Reason: inst.Reason, Message: w.terminationMessage(inst),
			StartedAt: timeOf(cmp.Or(inst.StartedAt, inst.FinishedAt)), FinishedAt: timeOf(inst.FinishedAt), ContainerID: s.ContainerID,
		}
		if w.wasInterrupted(inst) {
			s.State.Terminated.Reason = reasonShutdown
		}
	case inst.State == stateUnknown && before != nil && before.State.Running != nil:
		s.State.Terminated = unknownEnd("") // without an ID, so that the runtime can still tell how it ends
		s.RestartCount = before.RestartCount + 1
	case inst.State == stateUnknown && before != nil && before.State.Terminated != nil && before.ContainerID == s.ContainerID:
		s.State = before.State
	default:
		s.State.Waiting = k.notStarted()
	}
	return s
}

// missingStatus returns the status of a container that does not exist in the runtime.
func (w *worker) missingStatus(c *corev1.Container, before *corev1.ContainerStatus, k containerKind) corev1.ContainerStatus {
	if before != nil && before.State.Terminated != nil {
		return *before
	}
	s := corev1.ContainerStatus{Name: c.Name, Image: c.Image}
	if lost := w.runtime.latest(c.Name); lost != nil && lost.isLost() { // an ephemeral container
		if before != nil {
			s = *before
		}
		s.State, s.Ready = corev1.ContainerState{Terminated: unknownEnd(s.ContainerID)}, false
		return s
	}
	s.State.Waiting = k.notStarted()
	if len(c.Resources.Requests) > 0 && (w.admitted || before != nil && before.Resources != nil) {
		w.setContainerResources(c, &s, nil)
	}
	if before != nil {
		s.RestartCount, s.LastTerminationState, s.VolumeMounts = before.RestartCount, before.LastTerminationState, before.VolumeMounts
		if before.State.Running != nil && s.LastTerminationState.Terminated == nil {
			s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{
				Reason: "ContainerStatusUnknown", Message: "The container could not be located when the pod was deleted.  The container used to be Running", ExitCode: 137,
			}
			if w.pod.DeletionTimestamp == nil {
				s.RestartCount++
			}
		}
	}
	if k.init && !container.IsSidecar(c) && len(w.runtime.sandboxes) > 0 && w.hasInitialized(w.runtime.sandboxes[0].Id) {
		s.State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			Reason: "Completed", Message: "Unable to get init container status from container runtime and pod has been initialized, treat it as exited normally",
		}}
	}
	return s
}

// setWaiting sets the reason why a container that should run is waiting.
func (w *worker) setWaiting(c *corev1.Container, s *corev1.ContainerStatus, init bool) {
	why, ok := w.waiting[c.Name]
	if !ok || w.termination != nil {
		return
	}
	last := w.runtime.latest(c.Name)
	if init && last != nil && last.State == stateExited && last.ExitCode == 0 && !container.IsSidecar(c) {
		return
	}
	if s.State.Running != nil || !w.shouldStart(c, last) {
		return
	}
	if s.State.Terminated != nil {
		s.LastTerminationState = s.State
	}
	s.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: why.reason, Message: why.message}}
}

// sandboxFeatures returns the features of the runtime handler that runs the pod's sandbox.
func (w *worker) sandboxFeatures() container.Features {
	if len(w.runtime.sandboxes) == 0 {
		return w.m.features("")
	}
	return w.m.features(w.runtime.sandboxes[0].RuntimeHandler)
}

// setReady sets Started and Ready from the container's probe results.
func (w *worker) setReady(c *corev1.Container, s *corev1.ContainerStatus, init bool) {
	no, yes := false, true
	s.Started = &no
	switch {
	case s.State.Running != nil:
		id := w.runtimeID(s.ContainerID)
		if init && !container.IsSidecar(c) {
			s.Started = &yes
			return
		}
		if w.m.probes.Started(w.uid, c, id) {
			s.Started = &yes
			s.Ready = w.shutdown == nil && w.m.probes.Ready(w.uid, c, id) && !w.mayHaveExited(id)
		}
	case init && !container.IsSidecar(c) && s.State.Terminated != nil && s.State.Terminated.ExitCode == 0:
		s.Ready = true
	}
}

// mountStatuses returns how each of the container's volumes is mounted.
func (w *worker) mountStatuses(c *corev1.Container) []corev1.VolumeMountStatus {
	var out []corev1.VolumeMountStatus
	features := w.sandboxFeatures()
	for i := range c.VolumeMounts {
		m := &c.VolumeMounts[i]
		s := corev1.VolumeMountStatus{Name: m.Name, MountPath: m.MountPath, ReadOnly: m.ReadOnly}
		if m.ReadOnly {
			mode := corev1.RecursiveReadOnlyDisabled
			if is, err := container.RecursiveReadOnly(m, features); err == nil && is {
				mode = corev1.RecursiveReadOnlyEnabled
			}
			s.RecursiveReadOnly = &mode
		}
		out = append(out, s)
	}
	return out
}

// findStatus returns the API's status of a container of any kind, nil if there is none.
func findStatus(pod *corev1.Pod, name string) *corev1.ContainerStatus {
	for _, list := range [][]corev1.ContainerStatus{pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses, pod.Status.EphemeralContainerStatuses} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

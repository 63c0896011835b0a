package pod

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/probe"
	"skiff/internal/texts"
)

// termination describes why a pod is being terminated.
type termination struct {
	// phase, reason and message are set in the status, unless phase is "".
	phase           corev1.PodPhase
	reason, message string
	// grace overrides the pod's grace period if it is not nil.
	grace *int64
	// disruption adds the DisruptionTarget condition.
	disruption bool
}

// sync compares the actual state with the desired one and starts the next operation.
func (w *worker) sync(ctx context.Context) {
	if w.stale {
		next, err := w.runtime.refresh(ctx, w.m, string(w.uid))
		if err != nil {
			if ctx.Err() == nil {
				w.syncWithoutRuntime(err)
			}
			return
		}
		w.runtime, w.stale, w.runtimeLost = next, false, time.Time{}
	}
	if w.pod == nil {
		w.syncOrphan()
		return
	}
	w.recallEnds()
	w.allocate()
	w.m.cfg.Objects.Track(w.pod)
	w.decideTermination()
	w.setProbes()
	switch {
	case w.termination != nil:
		w.syncTerminating()
	case w.shutdown != nil:
		w.syncShutdown()
	default:
		w.syncRunning()
	}
	w.syncLAN()
	w.setProbes()
	w.updateStatus()
	// The phase may just have become final.
	if w.termination == nil && (isTerminal(w.status.Phase) || w.phaseWithheld) {
		w.termination = &termination{}
		w.syncTerminating()
		w.updateStatus()
	}
	w.publish()
	w.reportResumed()
	w.syncMirror()
	w.writeStatus()
}

// decideTermination sets w.termination if the pod has to stop.
func (w *worker) decideTermination() {
	if w.termination != nil {
		return
	}
	switch {
	case w.removed || w.pod.DeletionTimestamp != nil:
		w.termination = &termination{}
	case isTerminal(w.pod.Status.Phase) && !isStatic(w.pod), w.mainContainersDone():
		w.termination = &termination{}
	default:
		w.checkDeadline()
		w.checkDiskLimits()
	}
}

// mainContainersDone reports whether all main containers have ended and will not be restarted. The
// sidecars must then end as well.
func (w *worker) mainContainersDone() bool {
	var ended int64
	for i := range w.pod.Spec.Containers {
		c := &w.pod.Spec.Containers[i]
		last := w.runtime.latest(c.Name)
		if last == nil || last.State != stateExited || w.shouldStart(c, last) {
			return false
		}
		ended = max(ended, last.FinishedAt)
	}
	return !w.restartingAllBy(ended) // then they were stopped for a sidecar's rule
}

// checkDeadline terminates a pod that has exceeded its active deadline.
func (w *worker) checkDeadline() {
	limit := w.pod.Spec.ActiveDeadlineSeconds
	start := w.startTime()
	if limit == nil || start == nil {
		return
	}
	at := start.Add(time.Duration(*limit) * time.Second)
	if time.Until(at) > 0 {
		w.wake(at)
		return
	}
	w.termination = &termination{phase: corev1.PodFailed, reason: "DeadlineExceeded", message: "Pod was active on the node longer than the specified deadline"}
	w.event(corev1.EventTypeNormal, w.termination.reason, w.termination.message)
}

// syncRunning starts the next operation that is needed to get the pod running.
func (w *worker) syncRunning() {
	if !w.admitted && isStatic(w.pod) && w.m.predecessor(w.pod) {
		return // forgetMirror wakes this worker once the predecessor is gone
	}
	if !w.admitted && !w.admit() {
		return
	}
	w.admitResize()
	if !w.hasDevices() || w.op != nil {
		return
	}
	w.setUp = w.setUp && w.m.fenced(w.uid) == nil
	if !w.setUp || w.refresh || !w.refreshAt.IsZero() && time.Until(w.refreshAt) <= 0 {
		if w.retryDue(opSetup) {
			w.beginSetup()
			return
		}
		if !w.setUp {
			return
		}
	}
	if !w.refreshAt.IsZero() {
		w.wake(w.refreshAt)
	}
	if !w.hasClaims() || w.syncResize() {
		return
	}
	sandbox, attempt, why := w.runtime.currentSandbox(w.pod)
	if why != "" {
		w.syncSandbox(attempt)
		return
	}
	w.sandboxErr = ""
	if !w.awaitsLAN(sandbox) {
		w.syncContainers(sandbox)
	}
}

// setProbes updates the probe manager with the running containers.
func (w *worker) setProbes() {
	running := map[string]probe.Container{}
	for _, c := range w.runtime.alive() {
		name := c.Metadata.GetName()
		if w.inPostStart(name) {
			continue // a container counts as started only after its postStart hook
		}
		pc := probe.Container{ID: c.Id, Started: time.Unix(0, c.StartedAt)}
		if old := findStatus(w.pod, name); old != nil && old.ContainerID == w.m.id(c.Id) {
			pc.Ready = old.Ready
			pc.IsStarted = ptr.Deref(old.Started, false)
		}
		running[name] = pc
	}
	w.m.probes.UpdatePod(w.pod, w.probeIP(), running)
	if w.termination != nil || w.shutdown != nil {
		w.m.probes.StopLivenessAndStartup(w.uid)
	}
}

func (w *worker) probeIP() string {
	if ips := w.podIPs(); len(ips) > 0 {
		return ips[0]
	}
	return ""
}

// podIPs returns the sandbox's addresses, or the node's for a pod on the host network.
func (w *worker) podIPs() []string {
	if container.HostNetwork(w.pod) {
		nodeIPs := w.m.nodeIP()
		return texts.Of(nodeIPs)
	}
	return w.runtime.ips()
}

// inPostStart reports whether the container's postStart hook is still running.
func (w *worker) inPostStart(name string) bool {
	if w.op == nil || w.op.name != opStart || w.op.container != name {
		return false
	}
	c := w.spec(name)
	return c != nil && c.Lifecycle != nil && c.Lifecycle.PostStart != nil
}

// idle reports whether no container is running and no operation is in progress.
func (w *worker) idle() bool {
	return w.op == nil && len(w.kills) == 0 && len(w.runtime.alive()) == 0
}

// startTime returns when the kubelet first saw the pod, nil if it is unknown.
func (w *worker) startTime() *time.Time {
	if w.hasStatus && w.status.StartTime != nil {
		return &w.status.StartTime.Time
	}
	if w.pod.Status.StartTime != nil {
		return &w.pod.Status.StartTime.Time
	}
	return nil
}

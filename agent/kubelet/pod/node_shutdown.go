package pod

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/atomicfile"
	"skiff/internal/kube/nodeutil"
)

const (
	reasonShutdown  = nodeutil.ReasonNodeShutdown
	messageShutdown = "The container was stopped for a shutdown of the node, and starts again with it"
	// withdrawalTime is how long containers keep serving after they are no longer ready, while proxies drop their endpoints.
	withdrawalTime = 500 * time.Millisecond
)

// shutdown is the stop of a pod for a shutdown of its node.
//
//	not ready ─ withdrawalTime ─ record the containers ─ preStop, SIGTERM ─ stop the sandbox ─ unmount
type shutdown struct {
	// grace limits the pod's grace period, in seconds.
	grace int64
	// killAt is the end of the withdrawalTime.
	killAt time.Time
	done   bool
}

// StopAdmitting makes new pods wait for the next start of the kubelet.
func (m *Manager) StopAdmitting() { m.shuttingDown.Store(true) }

// StopForShutdown stops the pods up to a priority until the next start of the kubelet, with at most that grace period.
// Static pods count as critical. It returns when they have stopped, or ctx ends.
func (m *Manager) StopForShutdown(ctx context.Context, priority int32, grace time.Duration) {
	var pending []chan struct{}
	for _, p := range m.Active() {
		if ptr.Deref(p.Spec.Priority, 0) > priority || isStatic(p) && priority < container.SystemCritical {
			continue
		}
		done := make(chan struct{})
		if m.notify(p.UID, func(w *worker) { w.beginShutdown(grace, done) }) {
			pending = append(pending, done)
		}
	}
	for _, done := range pending {
		select {
		case <-done:
		case <-ctx.Done():
		case <-m.ctx.Done():
		}
	}
}

func (w *worker) beginShutdown(grace time.Duration, done chan struct{}) {
	if w.tornDown || w.shutdown != nil { // it has had its time
		close(done)
		return
	}
	w.shutdown = &shutdown{grace: int64(grace / time.Second), killAt: time.Now().Add(withdrawalTime)}
	w.awaited = append(w.awaited, done)
}

// syncShutdown takes the next step of a shutdown.
func (w *worker) syncShutdown() {
	switch alive := w.runtime.alive(); {
	case w.shutdown.done:
	case w.op != nil:
		if w.op.name != opTeardown {
			w.op.cancel()
		}
	case len(alive) > 0 && time.Until(w.shutdown.killAt) > 0:
		w.wake(w.shutdown.killAt)
	case len(alive) > 0:
		w.recordInterrupted()
		w.killAll(alive)
	case len(w.kills) == 0:
		w.recordInterrupted()
		w.beginUnmount()
	}
}

// beginUnmount stops the sandboxes and unmounts the volumes. The files of emptyDirs stay.
func (w *worker) beginUnmount() {
	m, uid, sandboxes := w.m, w.uid, w.runtime.sandboxes
	w.begin(opTeardown, "", func(ctx context.Context) func(*worker) {
		var errs []error
		for _, s := range sandboxes {
			_, err := m.cfg.Runtime.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: s.Id})
			errs = append(errs, err)
		}
		err := errors.Join(append(errs, m.cfg.Volumes.Unmount(ctx, uid))...)
		return func(w *worker) {
			if err != nil {
				w.log().Warn("cannot release the network and the volumes of a pod before the shutdown", "err", err)
			}
			w.stale, w.shutdown.done = true, true
			w.release()
		}
	})
}

const interruptedName = "interrupted.json"

func (w *worker) interruptedFile() string {
	return filepath.Join(w.m.cfg.Node.PodDir(w.uid), interruptedName)
}

// RecordInterrupted is for containers that are about to be stopped while no kubelet runs. dir is their pod's directory.
func RecordInterrupted(dir string, ids []string) error {
	var earlier []string
	path := filepath.Join(dir, interruptedName)
	err := atomicfile.ReadJSON(path, &earlier)
	return errors.Join(err, atomicfile.WriteJSON(path, append(earlier, ids...)))
}

// recordInterrupted notes on disk that containers are about to be stopped. Their exit codes then say nothing about their
// work: a Job has not succeeded because its program exits with 0 on SIGTERM.
func (w *worker) recordInterrupted() {
	var ids []string
	for _, c := range w.runtime.inState(stateCreated, stateRunning, stateUnknown) {
		if !w.wasInterrupted(c) {
			ids = append(ids, c.Id)
		}
	}
	if len(ids) == 0 {
		return
	}
	w.interrupted = append(slices.DeleteFunc(w.interrupted, func(id string) bool { return w.runtime.instance(id) == nil }), ids...)
	if err := atomicfile.WriteJSON(w.interruptedFile(), w.interrupted); err != nil {
		w.log().Warn("cannot record the shutdown; the pod's restart policy decides whether it runs again", "err", err)
	}
}

// wasInterrupted reports whether a shutdown has stopped a container, or has begun to.
func (w *worker) wasInterrupted(i *instance) bool {
	if w.interrupted == nil {
		w.interrupted = []string{}
		if err := atomicfile.ReadJSON(w.interruptedFile(), &w.interrupted); err != nil {
			w.log().Warn("cannot read which containers a shutdown has stopped; the pod's restart policy decides whether they run again", "err", err)
		}
	}
	// If the disk was full, only the API knows.
	if s := findStatus(w.pod, i.Metadata.GetName()); s != nil {
		if t := s.LastTerminationState.Terminated; t != nil && t.Reason == reasonShutdown && t.ContainerID == w.m.id(i.Id) {
			return true
		}
	}
	return slices.Contains(w.interrupted, i.Id)
}

// setInterrupted reports a container that will run again as waiting. The API does not let one that has terminated start
// again against its restart policy.
func (w *worker) setInterrupted(s *corev1.ContainerStatus) {
	if t := s.State.Terminated; t != nil && t.Reason == reasonShutdown && w.termination == nil && !w.isEphemeral(s.Name) {
		s.LastTerminationState = s.State
		s.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reasonShutdown, Message: messageShutdown}}
		if w.shutdown == nil { // the node is back, so it waits for the same things as a new container
			s.State.Waiting = &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}
		}
	}
}

// completedForGood reports whether the API insists that an init container stays terminated, although it runs again in the
// new sandbox after a boot.
func (w *worker) completedForGood(c *corev1.Container, before *corev1.ContainerStatus) bool {
	return before != nil && before.State.Terminated != nil && before.State.Terminated.ExitCode == 0 && !shouldRestart(w.pod, c, 0) && !hasRestartAllRule(w.pod)
}

// reportResumed calls Config.Resumed if there is news.
func (w *worker) reportResumed() {
	var ips []corev1.PodIP
	ready := slices.ContainsFunc(w.status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
	if ready && w.termination == nil && w.shutdown == nil && len(w.runtime.sandboxes) > 0 && w.runtime.sandboxes[0].Metadata.GetAttempt() > 0 {
		ips = w.status.PodIPs
	}
	if w.m.cfg.Resumed != nil && !slices.Equal(ips, w.resumed) {
		w.resumed = ips
		w.m.cfg.Resumed(w.uid, ips)
	}
}

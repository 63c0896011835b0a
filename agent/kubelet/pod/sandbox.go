package pod

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/kube/quantity"
	"skiff/internal/tracing"
)

// syncSandbox creates a sandbox, once all containers in the previous one have stopped.
func (w *worker) syncSandbox(attempt uint32) {
	if !w.wantsSandbox() {
		w.termination = &termination{}
		w.syncTerminating()
		return
	}
	if alive := w.runtime.alive(); len(alive) > 0 {
		for _, c := range alive {
			w.killOne(c, killRequest{grace: w.grace()})
		}
		return
	}
	if len(w.kills) > 0 || !w.retryDue(opSandbox) {
		return
	}
	if attempt > 0 && w.sandboxErr == "" {
		w.event(corev1.EventTypeNormal, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.")
	}
	pod, old, empty := w.pod, w.runtime.sandboxes, w.emptySandboxes()
	m, at := w.m, w.place(w.sandboxErr != "")
	w.begin(opSandbox, "", func(ctx context.Context) func(*worker) {
		err := m.makeSandbox(ctx, pod, at, attempt, old, empty)
		tracing.Current(ctx).Fail(err)
		return func(w *worker) { w.endSandbox(err) }
	})
}

// killedExit is the exit code of a process that was killed by SIGKILL.
const killedExit = 137

// wantsSandbox reports whether any container would run in a new sandbox. Containers that ended and
// are not restarted would not. A container that still runs in the old sandbox counts if it is
// restarted after being killed. None runs after an init container that has failed for good.
func (w *worker) wantsSandbox() bool {
	for i := range w.pod.Spec.InitContainers {
		c := &w.pod.Spec.InitContainers[i]
		if last := w.runtime.latest(c.Name); last != nil && last.State == stateExited && last.ExitCode != 0 && !w.shouldStart(c, last) && !w.restartingAll() {
			return false
		}
	}
	for i := range w.pod.Spec.Containers {
		c := &w.pod.Spec.Containers[i]
		last := w.runtime.latest(c.Name)
		runs := last != nil && (last.State == stateRunning || last.State == stateUnknown)
		if w.shouldStart(c, last) || runs && shouldRestart(w.pod, c, killedExit) {
			return true
		}
	}
	return false
}

// emptySandboxes returns the IDs of sandboxes without any containers, not even dead ones.
func (w *worker) emptySandboxes() map[string]bool {
	empty := map[string]bool{}
	for _, s := range w.runtime.sandboxes {
		empty[s.Id] = true
	}
	for i := range w.runtime.containers {
		delete(empty, w.runtime.containers[i].sandbox)
	}
	return empty
}

// makeSandbox stops the old sandboxes, removes the empty ones, and runs a new one.
func (m *Manager) makeSandbox(ctx context.Context, pod *corev1.Pod, at place, attempt uint32, old []*runtimeapi.PodSandboxStatus, empty map[string]bool) error {
	if !container.HostNetwork(pod) && m.cfg.NetworkReady != nil {
		if err := m.cfg.NetworkReady(); err != nil {
			return networkError{err}
		}
	}
	if err := quantity.CheckBandwidth(pod.Annotations, field.NewPath("metadata", "annotations")); err != nil && !container.HostNetwork(pod) {
		return err
	}
	for _, s := range old {
		if _, err := m.cfg.Runtime.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: s.Id}); err != nil {
			return fmt.Errorf("failed to stop sandbox %q: %w", s.Id, err)
		}
		if !empty[s.Id] {
			continue
		}
		if _, err := m.cfg.Runtime.RemovePodSandbox(ctx, &runtimeapi.RemovePodSandboxRequest{PodSandboxId: s.Id}); err != nil {
			return fmt.Errorf("failed to remove sandbox %q: %w", s.Id, err)
		}
	}
	h, err := m.runtimeHandler(ctx, pod)
	if err != nil {
		return err
	}
	cfg, err := m.cfg.Node.SandboxConfig(pod, attempt, h.features)
	if err != nil {
		return err
	}
	done, err := m.starts.wait(ctx, at)
	if err != nil {
		return err
	}
	defer done()
	_, err = m.cfg.Runtime.RunPodSandbox(ctx, &runtimeapi.RunPodSandboxRequest{Config: cfg, RuntimeHandler: h.name})
	m.sandboxStarts.add(pod, err)
	return err
}

type networkError struct{ error }

func (w *worker) endSandbox(err error) {
	w.stale = true
	if err == nil {
		w.m.setupBackoff.Forget(string(w.uid) + "/sandbox")
		return
	}
	if w.m.ctx.Err() != nil || w.termination != nil {
		return
	}
	key := string(w.uid) + "/sandbox"
	w.m.setupBackoff.Next(key, time.Time{}, time.Now())
	w.retryAfter(opSandbox, w.m.setupBackoff.Delay(key))
	w.sandboxErr = err.Error()
	if n, ok := err.(networkError); ok {
		w.event(corev1.EventTypeWarning, "NetworkNotReady", fmt.Sprintf("network is not ready: %v", n.error))
		return
	}
	w.event(corev1.EventTypeWarning, "FailedCreatePodSandBox", "Failed to create pod sandbox: "+strings.TrimSpace(err.Error()))
}

package pod

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/kube/podoptions"
	"skiff/internal/protocol/containeroptions"
)

// isHeld reports whether the options of a container keep it from starting in a sandbox.
func (w *worker) isHeld(c *corev1.Container, sandbox string) bool {
	o := podoptions.Of(w.pod, c.Name)
	if last := w.runtime.latestIn(sandbox, c.Name); last != nil && last.State != stateCreated {
		// Each new sandbox has counted as a restart.
		restarts := restartCount(last) - int(w.runtime.sandbox(sandbox).GetMetadata().GetAttempt())
		return last.State == stateExited && !w.stoppedForChange(last) && !w.wasInterrupted(last) && podoptions.StaysEnded(o, last.ExitCode, restarts)
	}
	for _, d := range o.DependsOn {
		if !w.isMet(d) {
			w.waiting[c.Name] = waitingReason{podoptions.ReasonWaiting, "waits until " + podoptions.Describe(d)}
			w.wake(time.Now().Add(min(max(time.Since(w.seen)/50, 100*time.Millisecond), 5*time.Second)))
			return true
		}
	}
	if w.waiting[c.Name].reason == podoptions.ReasonWaiting {
		delete(w.waiting, c.Name)
	}
	return false
}

// isMet prefers what the node sees itself: after a reboot, the API's statuses are outdated, and the server may be away.
func (w *worker) isMet(d containeroptions.Dependency) bool {
	if !w.m.settled() {
		return false
	}
	var local []*corev1.Pod
	w.m.eachWorker(func(other *worker) {
		s := other.snapshot.Load()
		if d.Job == "" && s != nil && s.pod != nil && !s.done && s.pod.Namespace == w.pod.Namespace && s.pod.Labels[podoptions.AppLabel] == d.App {
			local = append(local, s.full())
		}
	})
	if len(local) == 0 {
		return podoptions.HasCondition(w.pod, podoptions.DependenciesMet)
	}
	return podoptions.IsMet(d, local)
}

// imageVolumes returns the VOLUMEs of a container's image, if its options ask for them.
func (m *Manager) imageVolumes(ctx context.Context, r startRequest, img *runtimeapi.Image) ([]string, error) {
	if podoptions.Of(r.pod, r.container.Name).ImageVolumes == "" {
		return nil, nil
	}
	return m.cfg.Images.Volumes(ctx, img)
}

func (m *Manager) warnOfIgnoredOptions(r startRequest, cfg *runtimeapi.ContainerConfig) {
	if options := cfg.Annotations[containeroptions.RuntimeAnnotation]; options != "" && !m.cfg.EmbeddedRuntime {
		m.cfg.Events.Event(container.Ref(r.pod, r.container.Name), corev1.EventTypeWarning, "OptionsIgnored", "Only the embedded container runtime applies "+options)
	}
}

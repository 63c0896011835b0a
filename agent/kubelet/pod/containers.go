package pod

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/fieldpath"
	"skiff/agent/kubelet/probe"
)

// syncContainers starts the next container that should run in the sandbox, and kills containers
// that must be restarted.
func (w *worker) syncContainers(sandbox string) {
	if w.round.sandbox == sandbox && w.startFirst(w.round.rest, sandbox) || w.syncRestartAll() {
		return
	}
	var start []*corev1.Container
	for i := range w.pod.Spec.EphemeralContainers {
		c := (*corev1.Container)(&w.pod.Spec.EphemeralContainers[i].EphemeralContainerCommon)
		if w.shouldStart(c, w.runtime.latest(c.Name)) {
			start = append(start, c)
		}
	}
	initialized, first := w.syncInit(sandbox)
	start = append(start, first...)
	if initialized {
		for i := range w.pod.Spec.Containers {
			c := &w.pod.Spec.Containers[i]
			now := w.runtime.latest(c.Name)
			if w.killIfNeeded(c, now) && w.shouldStart(c, now) {
				start = append(start, c)
			}
		}
	}
	var names []string
	for _, c := range start {
		names = append(names, c.Name)
	}
	w.startFirst(names, sandbox)
}

// round has the containers that are yet to get their first start in a sandbox. As with upstream's kubelet, those that were due
// together all start before the exit of one has consequences.
type round struct {
	sandbox string
	rest    []string
}

// startFirst starts the first of some containers that need not wait, and reports whether there is one.
func (w *worker) startFirst(names []string, sandbox string) bool {
	w.round = round{}
	for i, name := range names {
		if c := w.spec(name); c != nil && w.kills[name] == nil && !w.isHeld(c, sandbox) && w.retryDue(opStart+name) && !w.inCrashLoopBackOff(c) {
			w.round = round{sandbox, slices.DeleteFunc(names[i+1:], func(name string) bool { return w.runtime.latestIn(sandbox, name) != nil })}
			w.beginStart(c, sandbox)
			return true
		}
	}
	return false
}

// syncInit reports whether all init containers have completed, and returns those to start now.
// Sidecars are started in order with the other init containers and are kept running from then on.
func (w *worker) syncInit(sandbox string) (initialized bool, start []*corev1.Container) {
	was := w.hasInitialized(sandbox)
	for i := range w.pod.Spec.InitContainers {
		c := &w.pod.Spec.InitContainers[i]
		now := w.runtime.latestIn(sandbox, c.Name)
		if container.IsSidecar(c) {
			switch {
			case now == nil || now.State == stateExited || now.State == stateCreated:
				start = append(start, c)
			case !w.killIfNeeded(c, now):
			case now.State == stateRunning && w.isStarted(c, now):
				continue
			}
			if !was {
				return false, start
			}
			continue
		}
		if was {
			continue
		}
		switch {
		case now == nil || now.State == stateCreated:
			return false, append(start, c)
		case now.State == stateUnknown:
			w.killIfNeeded(c, now)
			return false, start
		case now.State != stateExited:
			return false, start
		case w.wasInterrupted(now):
			return false, append(start, c)
		case now.ExitCode == 0:
			continue
		case shouldRestart(w.pod, c, now.ExitCode):
			return false, append(start, c)
		}
		return false, start
	}
	return true, start
}

// hasInitialized reports whether any main container was created in the sandbox, which only happens
// once all init containers have completed.
func (w *worker) hasInitialized(sandbox string) bool {
	for i := range w.pod.Spec.Containers {
		if w.runtime.latestIn(sandbox, w.pod.Spec.Containers[i].Name) != nil {
			return true
		}
	}
	return false
}

// isStarted reports whether a sidecar has started, so that the next container may start.
func (w *worker) isStarted(c *corev1.Container, now *instance) bool {
	return !w.inPostStart(c.Name) && w.m.probes.Started(w.uid, c, now.Id)
}

// shouldStart reports whether a container should be started, given its last instance.
func (w *worker) shouldStart(c *corev1.Container, now *instance) bool {
	switch {
	case w.isEphemeral(c.Name):
		return now == nil
	case now == nil || now.State == stateCreated:
		return true
	case now.State != stateExited:
		return false
	}
	return shouldRestart(w.pod, c, now.ExitCode) || w.stoppedForChange(now) || w.wasInterrupted(now)
}

// stoppedForChange reports whether a container is stopped so that it starts again with another image or other resources.
// Its exit code and its restart policy do not matter then.
func (w *worker) stoppedForChange(i *instance) bool {
	return i != nil && (w.outdated[i.Metadata.GetName()] == i.Id || w.stoppedForResize(i))
}

// restartingForChange reports whether such a container has not been replaced yet.
func (w *worker) restartingForChange() bool {
	for c := range resizable(w.pod) {
		if w.stoppedForChange(w.runtime.latest(c.Name)) {
			return true
		}
	}
	return false
}

// killIfNeeded kills a running container that must be restarted or whose state is unknown. It
// returns false if it did.
func (w *worker) killIfNeeded(c *corev1.Container, now *instance) bool {
	if now == nil || now.State != stateRunning && now.State != stateUnknown || w.kills[c.Name] != nil {
		return true
	}
	req := killRequest{grace: w.grace()}
	// A killed container is restarted if the restart policy allows it. A container whose definition
	// changed is always restarted.
	again := c.RestartPolicy == nil && w.pod.Spec.RestartPolicy != corev1.RestartPolicyNever || c.RestartPolicy != nil && *c.RestartPolicy != corev1.ContainerRestartPolicyNever
	switch {
	case now.State == stateUnknown:
		req.message = fmt.Sprintf("Container is in %q state, try killing it before restart", "unknown")
		again = false
	case now.Annotations[container.AnnotationHash] != "" && now.Annotations[container.AnnotationHash] != container.Hash(c):
		req.message = fmt.Sprintf("Container %s definition changed", c.Name)
		again = true
		if w.outdated == nil {
			w.outdated = map[string]string{}
		}
		w.outdated[c.Name] = now.Id
		w.heldUntil = time.Now().Add(replacedStatusDelay)
	default:
		kind, failed := w.m.probes.Failed(now.Id)
		if !failed {
			return true
		}
		spec := c.LivenessProbe
		req.message = fmt.Sprintf("Container %s failed liveness probe", c.Name)
		if kind == probe.Startup {
			spec = c.StartupProbe
			req.message = fmt.Sprintf("Container %s failed startup probe", c.Name)
		}
		if spec != nil && spec.TerminationGracePeriodSeconds != nil && w.pod.DeletionGracePeriodSeconds == nil {
			req.grace = *spec.TerminationGracePeriodSeconds
		}
	}
	if again {
		req.message += ", will be restarted"
	}
	w.killOne(now, req)
	return false
}

// spec returns the definition of a container of any kind, nil if there is none.
func (w *worker) spec(name string) *corev1.Container { return fieldpath.Container(w.pod, name) }

// grace returns the pod's termination grace period in seconds.
func (w *worker) grace() int64 {
	switch {
	case w.termination != nil && w.termination.grace != nil:
		return *w.termination.grace
	case w.pod.DeletionGracePeriodSeconds != nil:
		return *w.pod.DeletionGracePeriodSeconds
	case w.pod.Spec.TerminationGracePeriodSeconds != nil:
		return *w.pod.Spec.TerminationGracePeriodSeconds
	}
	return minGrace
}

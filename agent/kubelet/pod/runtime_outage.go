package pod

import (
	"time"

	"skiff/agent/kubelet/container"
)

// Containers outlive their runtime, so a pod stays ready while that is away. Its probes go on, except for commands, and its
// cgroups show whether a container has exited.

// runtimeRestart is how long the runtime may be away before the cgroups are asked. Those of sandboxed containers, such as
// gVisor's, are always empty.
const runtimeRestart = 10 * time.Second

// syncWithoutRuntime keeps the pod's readiness true while its state cannot be read.
func (w *worker) syncWithoutRuntime(err error) {
	w.wake(time.Now().Add(time.Second))
	if w.op != nil && w.op.name == opTeardown {
		return // containerd fails to report on a sandbox while it removes its network namespace
	}
	if w.runtimeLost.IsZero() {
		w.runtimeLost = time.Now()
		w.log().Error("cannot read the pod's state from the runtime", "err", err)
	}
	if w.hasStatus && w.termination == nil {
		w.allocate()
		w.updateStatus()
		w.publish()
		w.writeStatus()
	}
}

// mayHaveExited reports whether neither the runtime nor the kernel confirms that a container still runs.
func (w *worker) mayHaveExited(id string) bool {
	if w.runtimeLost.IsZero() || time.Since(w.runtimeLost) < runtimeRestart {
		return false
	}
	cgroups := w.m.cfg.Cgroups
	return cgroups == nil || len(cgroups.Processes(cgroups.PodPath(w.uid, container.QOS(w.pod)), id)) == 0
}

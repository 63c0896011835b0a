package pod

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
)

// inCrashLoopBackOff reports whether a container that exited must wait before it is restarted, and
// records the reason. The delay starts at 10 seconds and doubles up to 5 minutes.
func (w *worker) inCrashLoopBackOff(c *corev1.Container) bool {
	var last *instance
	for i := range w.runtime.containers {
		if one := &w.runtime.containers[i]; one.Metadata.GetName() == c.Name && one.State == stateExited {
			last = one
			break
		}
	}
	if last == nil || w.stoppedForResize(last) || w.wasInterrupted(last) {
		return false
	}
	key, now := w.crashLoopKey(c), time.Now()
	// If the clock was set back, the finish time may be in the future. Don't wait for it.
	since := time.Unix(0, last.FinishedAt)
	if since.After(now) || last.FinishedAt == 0 {
		since = now
	}
	if left := w.m.crashLoops.Remaining(key, since, now); left > 0 {
		w.wake(now.Add(left))
		delay := w.m.crashLoops.Delay(key)
		msg := fmt.Sprintf("back-off %s restarting failed container=%s pod=%s", delay, c.Name, container.Describe(w.pod))
		if w.waiting[c.Name].message != msg {
			w.waiting[c.Name] = waitingReason{"CrashLoopBackOff", msg}
			w.m.cfg.Events.Event(container.Ref(w.pod, c.Name), corev1.EventTypeWarning, "BackOff",
				fmt.Sprintf("Back-off restarting failed container %s in pod %s", c.Name, container.Describe(w.pod)))
		}
		return true
	}
	w.m.crashLoops.Next(key, since, now)
	return false
}

// crashLoopKey changes with the container's image and resources, because that may end the crashes.
func (w *worker) crashLoopKey(c *corev1.Container) string {
	return fmt.Sprintf("%s/%s/%s/%v", w.uid, c.Name, container.Hash(c), computeOf(c.Resources, w.pod.Spec.Resources))
}

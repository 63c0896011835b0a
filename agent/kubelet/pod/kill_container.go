package pod

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/kube/seconds"
)

// killRetry is the delay after the runtime has failed to stop a container.
const killRetry = 5 * time.Second

// minGrace is the minimum time that a container gets to handle SIGTERM, in seconds.
const minGrace = 2

// kill is a container stop in progress.
type kill struct {
	id     string
	grace  int64
	cancel context.CancelFunc
}

type killRequest struct {
	// grace is the grace period in seconds, including the time for the preStop hook.
	grace int64
	// message is the text of the Killing event, "" for the default text.
	message string
	// order makes containers wait for others to stop first, nil means no order.
	order *terminationOrder
}

// killAll stops the containers of a pod, the sidecars last.
func (w *worker) killAll(alive []*instance) {
	grace := w.grace()
	if w.shutdown != nil {
		grace = min(grace, w.shutdown.grace)
	}
	if w.removed && !isStatic(w.pod) { // no quota counts it any longer
		grace = min(grace, corev1.DefaultTerminationGracePeriodSeconds)
	}
	var o *terminationOrder
	if len(w.kills) == 0 {
		o = newTerminationOrder(w.pod, alive)
	}
	for _, c := range alive {
		w.killOne(c, killRequest{grace: grace, order: o})
	}
}

// killOne stops a container. If it is already being stopped, only a shorter grace period has an
// effect.
func (w *worker) killOne(c *instance, req killRequest) {
	name := c.Metadata.GetName()
	if !w.retryDue(opKill + name) {
		return
	}
	if k := w.kills[name]; k != nil && k.id == c.Id {
		if req.grace >= k.grace {
			return
		}
		k.cancel()
	}
	spec := w.spec(name)
	pod, id, ip := w.pod, c.Id, first(w.podIPs())
	ctx, cancel := context.WithCancel(w.m.ctx)
	k := &kill{id: id, grace: req.grace, cancel: cancel}
	replaced := w.kills[name] != nil
	w.kills[name] = k
	if !replaced {
		msg := req.message
		if msg == "" {
			msg = fmt.Sprintf("Stopping container %s", name)
		}
		w.m.cfg.Events.Event(container.Ref(pod, name), corev1.EventTypeNormal, "Killing", msg)
	}
	m := w.m
	m.spawn(func() {
		defer cancel()
		err := m.killContainer(ctx, pod, spec, name, id, ip, req, !replaced)
		w.post(func(w *worker) {
			if w.kills[name] != k {
				return // replaced
			}
			delete(w.kills, name)
			w.stale = true
			if err != nil && m.ctx.Err() == nil {
				w.event(corev1.EventTypeWarning, "FailedKillPod", fmt.Sprintf("error killing pod: %v", err))
				w.retryAfter(opKill+name, killRetry)
			}
		})
	})
}

// killContainer runs the preStop hook, waits for containers that must stop first, and stops the
// container. All of this must fit in the grace period, but the container gets at least minGrace to
// handle SIGTERM, unless the grace period is 0.
func (m *Manager) killContainer(ctx context.Context, pod *corev1.Pod, c *corev1.Container, name, id, ip string, req killRequest, hook bool) error {
	grace, began := seconds.Duration(req.grace), time.Now()
	if hook && c != nil && c.Lifecycle != nil && c.Lifecycle.PreStop != nil && grace > 0 {
		hookCtx, cancel := context.WithTimeout(ctx, grace)
		if _, err := m.runHook(hookCtx, pod, c, id, ip, c.Lifecycle.PreStop); err != nil && hookCtx.Err() == nil {
			m.cfg.Events.Event(container.Ref(pod, name), corev1.EventTypeWarning, "FailedPreStopHook", "PreStopHook failed")
		}
		cancel()
	}
	if req.order != nil {
		defer req.order.done(name)
		req.order.wait(ctx, name, grace-time.Since(began))
	}
	left := int64((grace - time.Since(began)) / time.Second)
	if left < minGrace && req.grace != 0 {
		left = minGrace
	}
	_, err := m.cfg.Runtime.StopContainer(ctx, &runtimeapi.StopContainerRequest{ContainerId: id, Timeout: max(left, 0)})
	if err != nil && isNotFound(err) {
		return nil
	}
	return err
}

package pod

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// reasonRestartAll is the reason in the status of containers that were stopped because all
// containers of their pod are restarted (KEP-5532).
const reasonRestartAll = "RestartingAllContainers"

// hasRestartAllRule reports whether a container of the pod has a rule that restarts all containers.
func hasRestartAllRule(pod *corev1.Pod) bool {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			for _, rule := range list[i].RestartPolicyRules {
				if rule.Action == corev1.ContainerRestartRuleActionRestartAllContainers {
					return true
				}
			}
		}
	}
	return false
}

// triggersRestartAll reports whether a container's exit restarts all containers of its pod.
func (w *worker) triggersRestartAll(i *instance) bool {
	c := w.spec(i.Metadata.GetName())
	if c == nil || i.State != stateExited {
		return false
	}
	rule := matchingRule(c, i.ExitCode)
	return rule != nil && rule.Action == corev1.ContainerRestartRuleActionRestartAllContainers
}

// restartingAll reports whether a container has triggered a restart of all containers that is not
// complete yet.
func (w *worker) restartingAll() bool { return w.restartingAllBy(math.MaxInt64) }

// restartingAllBy is like restartingAll for restarts that were triggered at or before a time, in nanoseconds
// since 1970.
func (w *worker) restartingAllBy(at int64) bool {
	if !hasRestartAllRule(w.pod) {
		return false
	}
	for i := range w.runtime.containers {
		one := &w.runtime.containers[i]
		if w.runtime.latest(one.Metadata.GetName()) == one && w.triggersRestartAll(one) && one.FinishedAt <= at {
			return true
		}
	}
	return false
}

// syncRestartAll stops and removes all containers of a pod if one of them has triggered a restart
// of all. It returns false if there is nothing left to do. Ephemeral containers are kept.
func (w *worker) syncRestartAll() (busy bool) {
	if !w.restartingAll() {
		return false
	}
	for _, c := range w.runtime.alive() {
		if !w.isEphemeral(c.Metadata.GetName()) {
			w.killOne(c, killRequest{grace: 0, message: "killing"})
			busy = true
		}
	}
	if busy || len(w.kills) > 0 || !w.retryDue(opRestartAll) {
		return true
	}
	w.beginRestartAll()
	return true
}

func (w *worker) isEphemeral(name string) bool {
	for i := range w.pod.Spec.EphemeralContainers {
		if w.pod.Spec.EphemeralContainers[i].Name == name {
			return true
		}
	}
	return false
}

// beginRestartAll removes the dead containers. Those that triggered the restart are removed last,
// so that an interrupted restart is resumed. Logs are kept, because restarts are counted by them.
func (w *worker) beginRestartAll() {
	var victims, sources []string
	for i := range w.runtime.containers {
		c := &w.runtime.containers[i]
		switch {
		case w.isEphemeral(c.Metadata.GetName()):
		case w.triggersRestartAll(c):
			sources = append(sources, c.Id)
		default:
			victims = append(victims, c.Id)
		}
	}
	m := w.m
	w.begin(opRestartAll, "", func(ctx context.Context) func(*worker) {
		err := m.removeAll(ctx, slices.Concat(victims, sources))
		return func(w *worker) { w.endRestartAll(err) }
	})
}

func (m *Manager) removeAll(ctx context.Context, containers []string) error {
	for _, id := range containers {
		if _, err := m.cfg.Runtime.RemoveContainer(ctx, &runtimeapi.RemoveContainerRequest{ContainerId: id}); err != nil && !isNotFound(err) {
			return fmt.Errorf("remove container %s: %w", id, err)
		}
	}
	return nil
}

func (w *worker) endRestartAll(err error) {
	w.stale = true
	if err != nil {
		if w.m.ctx.Err() == nil && !errors.Is(err, context.Canceled) {
			w.log().Error("cannot restart all containers", "err", err)
		}
		w.retryAfter(opRestartAll, teardownRetry)
		return
	}
	for name := range w.waiting {
		delete(w.waiting, name)
		delete(w.retryAt, opStart+name)
	}
}

// restartAllStatus returns the status of a container that was removed because all are restarted.
func restartAllStatus(c *corev1.Container, before *corev1.ContainerStatus) corev1.ContainerStatus {
	const text = "The container is removed because RestartAllContainers in place"
	s := corev1.ContainerStatus{Name: c.Name, Image: c.Image, RestartCount: before.RestartCount + 1, VolumeMounts: before.VolumeMounts}
	s.State.Waiting = &corev1.ContainerStateWaiting{Reason: reasonRestartAll, Message: text}
	s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{Reason: reasonRestartAll, Message: text, ExitCode: 137}
	return s
}

// restartAllCondition returns the AllContainersRestarting condition.
func (w *worker) restartAllCondition(phase corev1.PodPhase) corev1.PodCondition {
	c := corev1.PodCondition{Type: corev1.AllContainersRestarting, Status: corev1.ConditionFalse}
	switch {
	case isTerminal(phase):
		c.Reason = "Pod" + strings.Replace(string(phase), "Succeeded", "Completed", 1)
	case w.restartingAll():
		c.Status, c.Reason, c.Message = corev1.ConditionTrue, "RestartAllContainersStarted", "container exited with restart policy rule"
	}
	return c
}

// wasRestartingAll reports whether all containers were being restarted when the status was
// last computed.
func wasRestartingAll(old *corev1.PodStatus) bool {
	return slices.ContainsFunc(old.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.AllContainersRestarting && c.Status == corev1.ConditionTrue
	})
}

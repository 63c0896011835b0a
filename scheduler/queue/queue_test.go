package queue

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/scheduler/framework"
)

// plugins sorts pods by name, gates pods with scheduling gates, and retries pods only after
// NodeAdded.
type plugins struct{}

func (plugins) Less(a, b *framework.QueuedPodInfo) bool { return a.Pod.Name < b.Pod.Name }

func (plugins) PreEnqueue(pod *corev1.Pod) *framework.Status {
	if len(pod.Spec.SchedulingGates) > 0 {
		return framework.NewStatus(framework.UnschedulableAndUnresolvable, "gated")
	}
	return nil
}

func (plugins) IsSchedulableAfter(_ *framework.QueuedPodInfo, ev framework.ClusterEvent) bool {
	return ev.Action == framework.NodeAdded
}

func pod(name string) *corev1.Pod {
	return &corev1.Pod{Name: name, Namespace: "default", UID: types.UID(name)}
}

var rejection = map[string]bool{"NodeResourcesFit": true}

func newQueue() *Queue { return New(plugins{}) }

func pop(t *testing.T, q *Queue) string {
	t.Helper()
	p, err := q.Pop(t.Context())
	if err != nil {
		t.Fatalf("Pop: %v", err)
	}
	return p.Pod.Name
}

func TestPopInOrder(t *testing.T) {
	q := newQueue()
	for _, name := range []string{"c", "a", "b"} {
		q.Set(pod(name))
	}
	for _, want := range []string{"a", "b", "c"} {
		if got := pop(t, q); got != want {
			t.Errorf("popped %s, want %s", got, want)
		}
	}
}

func TestPopEndsWithContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := newQueue().Pop(ctx); err != context.Canceled {
		t.Errorf("Pop returned %v, want %v", err, context.Canceled)
	}
}

func TestRejectedPodWaitsForAnEventThatHelps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		q.Set(pod("a"))
		pop(t, q)
		q.AddUnschedulable("a", rejection)
		q.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeLabelsChanged})
		if _, _, unschedulable, _ := q.Len(); unschedulable != 1 {
			t.Fatalf("%d pods are unschedulable after an event that does not help, want 1", unschedulable)
		}
		q.Set(pod("b"))
		q.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeAdded})
		if got := pop(t, q) + pop(t, q); got != "ba" {
			t.Errorf("popped %s, want the new pod first", got)
		}
	})
}

// TestRepeatedlyRejectedPodBacksOff checks that only the first retries do not wait.
func TestRepeatedlyRejectedPodBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		q.Set(pod("a"))
		pop(t, q)
		for i := range earlyRetries + 1 {
			q.AddUnschedulable("a", rejection)
			begin, want := time.Now(), time.Duration(0)
			if i == earlyRetries {
				want = backoff(earlyRetries + 1)
			}
			q.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeAdded})
			pop(t, q)
			if waited := time.Since(begin); waited != want {
				t.Errorf("retry %d after %v, want %v", i+1, waited, want)
			}
		}
	})
}

func TestEventDuringTheCycleIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		q.Set(pod("a"))
		pop(t, q)
		q.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeAdded})
		q.AddUnschedulable("a", rejection)
		if _, backingOff, _, _ := q.Len(); backingOff != 1 {
			t.Errorf("%d pods back off, want 1", backingOff)
		}
	})
}

// TestManyEventsDuringTheCycle checks that the events for a pod that waits for its volumes do not
// accumulate, and that it is retried after them.
func TestManyEventsDuringTheCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		q.Set(pod("a"))
		pop(t, q)
		for range 10 * maxInFlightEvents {
			q.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeLabelsChanged})
		}
		if n := len(q.items["a"].inFlightEvents); n > maxInFlightEvents {
			t.Errorf("%d events are stored", n)
		}
		q.AddUnschedulable("a", rejection)
		if _, backingOff, _, _ := q.Len(); backingOff != 1 {
			t.Errorf("%d pods back off, want 1", backingOff)
		}
	})
}

func TestBackoffDoublesUpToTheLimit(t *testing.T) {
	for attempts, want := range []time.Duration{time.Second, time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second, 10 * time.Second, 10 * time.Second} {
		if got := backoff(attempts); got != want {
			t.Errorf("after %d attempts: %v, want %v", attempts, got, want)
		}
	}
}

func TestFailedCycleIsRetriedWithoutAnEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		q.Set(pod("a"))
		pop(t, q)
		q.AddUnschedulable("a", nil)
		if got := pop(t, q); got != "a" {
			t.Errorf("popped %s, want a", got)
		}
	})
}

func TestUnschedulablePodIsTriedAgainAfterALongTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		q.Set(pod("a"))
		pop(t, q)
		q.AddUnschedulable("a", rejection)
		begin := time.Now()
		pop(t, q)
		if waited := time.Since(begin); waited != maxInUnschedulable {
			t.Errorf("returned after %v, want %v", waited, maxInUnschedulable)
		}
	})
}

func TestGatedPodEntersWhenItsGatesAreGone(t *testing.T) {
	q := newQueue()
	p := pod("a")
	p.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "example.com/wait"}}
	q.Set(p)
	if _, _, _, gated := q.Len(); gated != 1 {
		t.Fatalf("%d pods are gated, want 1", gated)
	}
	q.Set(pod("a"))
	if got := pop(t, q); got != "a" {
		t.Errorf("popped %s, want a", got)
	}
}

func TestDeletedPodIsNeverPopped(t *testing.T) {
	q := newQueue()
	for _, name := range []string{"a", "b", "c"} {
		q.Set(pod(name))
	}
	q.Delete("b")
	q.Delete("unknown")
	if got := pop(t, q) + pop(t, q); got != "ac" {
		t.Errorf("popped %s, want a and c", got)
	}
}

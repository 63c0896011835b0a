package persistentvolumebinder

import (
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/clock"

	"skiff/server/controllers/reconcile"
)

const (
	// noticeDelay is how long a claim must wait for something before an event says so. Most volumes
	// are there earlier.
	noticeDelay = time.Second
	// noticeInterval is the time after which the event is repeated, before the previous one expires.
	noticeInterval = 50 * time.Minute
)

// notices determines when to record an event about what a claim waits for.
type notices struct {
	clock clock.PassiveClock
	mu    sync.Mutex
	next  map[string]notice // by the claim's key
}

type notice struct {
	text string
	at   time.Time
}

// due reports whether an event with this text is due, and returns the time until the next one.
func (n *notices) due(key, text string) (bool, time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next = map[string]notice{}
	}
	now := n.clock.Now()
	next, ok := n.next[key]
	if !ok || next.text != text {
		n.next[key] = notice{text, now.Add(noticeDelay)}
		return false, noticeDelay
	}
	if next.at.After(now) {
		return false, next.at.Sub(now)
	}
	n.next[key] = notice{text, now.Add(noticeInterval)}
	return true, noticeInterval
}

func (n *notices) forget(key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.next, key)
}

// wait records what a claim waits for, once it has waited for a while.
func (r *reconciler) wait(c *corev1.PersistentVolumeClaim, eventType, reason, message string) reconcile.Result {
	due, next := r.notices.due(reconcile.Key(c), message)
	if due {
		r.events.Event(c, eventType, reason, message)
	}
	return reconcile.Result{RequeueAfter: next}
}

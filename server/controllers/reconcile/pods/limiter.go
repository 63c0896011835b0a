package pods

import (
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/seconds"
)

// CreationLimiter prevents a single object from creating an unlimited number of pods. It applies
// two rules to all controllers that create pods:
//
//   - A pod that terminated soon after its start is replaced only after a backoff, which doubles
//     with each pod (Backoff). Jobs have their own, longer backoff.
//   - The number of idle pods, which no node is running, is limited. More pods are created when
//     nodes have started these (Allowed).
type CreationLimiter struct {
	pods   cache.Indexer
	events record.EventRecorder
	clock  clock.PassiveClock

	mu       sync.Mutex
	backoffs map[string]backoff
	swept    time.Time
}

// NewCreationLimiter returns a limiter for one controller. pods needs the indexes of AddIndexers.
func NewCreationLimiter(pods cache.Indexer, events record.EventRecorder, clk clock.PassiveClock) *CreationLimiter {
	return &CreationLimiter{pods: pods, events: events, clock: clk, backoffs: map[string]backoff{}}
}

type backoff struct {
	since  time.Time
	length time.Duration
}

const (
	initialBackoff = time.Second
	maxBackoff     = 5 * time.Minute
	// stableAfter is the time after which a terminated pod does not delay its replacement.
	stableAfter = time.Minute
)

// EndedSoon reports whether the pod terminated so soon after its start that its replacement may do
// the same, for example because the node rejected it or its containers are not restarted.
func EndedSoon(p *corev1.Pod) bool {
	return IsTerminal(p) && (p.Status.StartTime == nil || EndTime(p).Sub(p.Status.StartTime.Time) < stableAfter)
}

// MustFail reports whether a pod that cannot stay on its node must be marked as failed instead of
// being deleted. This is the case if the node has not started the pod: its replacement may be
// assigned to the same node immediately, and only failed pods are replaced with a backoff.
func MustFail(p *corev1.Pod) bool {
	return p.Status.StartTime == nil && p.DeletionTimestamp == nil && metav1.GetControllerOfNoCopy(p) != nil
}

// Backoff returns the time for which pods that terminated early must not be replaced. place
// identifies a replica of the owner. If Backoff returns 0, the pods may be replaced and the next
// backoff begins. A change of the owner's spec ends all backoffs, because it may have solved the
// problem.
func (c *CreationLimiter) Backoff(owner metav1.Object, place string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	key := backoffKey(owner, place)
	last := c.backoffs[key]
	if left := last.since.Add(last.length).Sub(now); left > 0 {
		return left
	}
	c.sweep(now)
	if last.forgotten(now) {
		last.length = 0
	}
	c.backoffs[key] = backoff{since: now, length: min(max(2*last.length, initialBackoff), maxBackoff)}
	return 0
}

// isInBackoff reports whether Backoff would return more than 0. It does not begin the next backoff.
func (c *CreationLimiter) isInBackoff(owner metav1.Object, place string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.backoffs[backoffKey(owner, place)]
	return last.since.Add(last.length).After(c.clock.Now())
}

func backoffKey(owner metav1.Object, place string) string {
	return fmt.Sprintf("%s/%d/%s", owner.GetUID(), owner.GetGeneration(), place)
}

func (b backoff) forgotten(now time.Time) bool { return now.Sub(b.since) > 2*maxBackoff }

func (c *CreationLimiter) sweep(now time.Time) {
	if now.Sub(c.swept) < maxBackoff {
		return
	}
	c.swept = now
	for key, b := range c.backoffs {
		if b.forgotten(now) {
			delete(c.backoffs, key)
		}
	}
}

// Limits for idle pods.
const (
	// MaxIdle is the maximum for one owner.
	MaxIdle = 500
	// idleOwners is the number of owners in a namespace that can reach this maximum.
	idleOwners = 4
	// minIdle is available to each owner regardless of other pods in the namespace.
	minIdle = 10
	// idleSize is the template size in bytes above which a pod counts as several.
	idleSize = 32 << 10
)

// Weight returns the number of idle pods that a pod with these parts counts as.
func Weight(parts ...interface{ Size() int }) int {
	size := 0
	for _, part := range parts {
		size += part.Size()
	}
	return max(1, len(parts)-1, size/idleSize)
}

// Allowed returns the number of missing pods that an owner may create now. weight is the result of
// Weight for each pod. most is MaxIdle, or more for an owner whose pods are also limited in another
// way. If Allowed returns less than missing, it records an event about object. The controller is
// triggered again by changes of the owner's pods.
func (c *CreationLimiter) Allowed(owner metav1.Object, object runtime.Object, missing, weight, most int) (int, error) {
	own, err := c.pods.IndexKeys(byIdle, ownedBy(owner.GetNamespace(), owner.GetUID()))
	if err != nil {
		return 0, fmt.Errorf("count pods without a node: %w", err)
	}
	all, err := c.pods.IndexKeys(byIdle, owner.GetNamespace())
	if err != nil {
		return 0, fmt.Errorf("count pods without a node: %w", err)
	}
	few, many := max(minIdle/weight, 1), max(most/weight, 1)
	room := max(few-len(own), min(many-len(own), idleOwners*many-len(all)), 0)
	if missing > room && c.Backoff(owner, "!room") == 0 {
		c.events.Eventf(object, corev1.EventTypeNormal, "WaitingForNodes",
			"Waiting for nodes before creating more pods: at most %d pods may be unscheduled or have failed early, and %d in the whole namespace", many, idleOwners*many)
	}
	if missing > room && room < many/4 && len(own) >= few {
		return 0, nil // larger batches are more efficient
	}
	return min(missing, room), nil
}

// replacingKinds are the kinds whose controllers delete and replace terminated pods.
var replacingKinds = map[string]bool{"ReplicaSet": true, "ReplicationController": true, "StatefulSet": true, "DaemonSet": true}

// isIdle reports whether no node is running a controller's pod. The pod is not scheduled, its node
// has not seen it yet, it terminated early and will be replaced, or it terminated and only
// finalizers keep it.
func isIdle(p *corev1.Pod, controller *metav1.OwnerReference) bool {
	if IsTerminal(p) {
		return p.DeletionTimestamp != nil || replacingKinds[controller.Kind] && EndedSoon(p)
	}
	c := Condition(p, corev1.PodScheduled)
	return p.Status.Phase != corev1.PodRunning && (c == nil || c.Status != corev1.ConditionTrue)
}

// EndTime returns the best known estimate of when a pod terminated.
func EndTime(pod *corev1.Pod) time.Time {
	var last time.Time
	all := len(pod.Status.ContainerStatuses) > 0
	for _, s := range pod.Status.ContainerStatuses {
		if s.State.Terminated == nil || s.State.Terminated.FinishedAt.IsZero() {
			all = false
			break
		}
		if t := s.State.Terminated.FinishedAt.Time; t.After(last) {
			last = t
		}
	}
	if all {
		return last
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status == corev1.ConditionFalse && !c.LastTransitionTime.IsZero() {
			return c.LastTransitionTime.Time
		}
	}
	if pod.DeletionTimestamp != nil {
		var grace time.Duration
		if s := pod.DeletionGracePeriodSeconds; s != nil {
			grace = seconds.Duration(*s)
		}
		return pod.DeletionTimestamp.Add(-grace)
	}
	return pod.CreationTimestamp.Time
}

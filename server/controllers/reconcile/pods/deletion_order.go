package pods

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// phaseOrder sorts pods that are not running first.
var phaseOrder = map[corev1.PodPhase]int{corev1.PodPending: 0, corev1.PodUnknown: 1, corev1.PodRunning: 2}

// SortForDeletion sorts pods by their preference for deletion. These come first: unassigned, not
// running, not ready, lower deletion cost, more related pods on the same node, ready for a shorter
// time, more restarts, younger. rank returns the number of related pods on a pod's node. Ages are
// compared by their logarithm, so that the choice among pods of similar age is pseudo-random, based
// on the UID (KEP-2185).
func SortForDeletion(pods []*corev1.Pod, rank func(*corev1.Pod) int, now time.Time) {
	slices.SortStableFunc(pods, func(a, b *corev1.Pod) int { return compare(a, b, rank, now) })
}

func compare(a, b *corev1.Pod, rank func(*corev1.Pod) int, now time.Time) int {
	if (a.Spec.NodeName == "") != (b.Spec.NodeName == "") {
		return first(a.Spec.NodeName == "")
	}
	if c := cmp.Compare(phaseOrder[a.Status.Phase], phaseOrder[b.Status.Phase]); c != 0 {
		return c
	}
	ready := IsReady(a)
	if ready != IsReady(b) {
		return first(!ready)
	}
	if c := cmp.Compare(deletionCost(a), deletionCost(b)); c != 0 {
		return c
	}
	if rank != nil {
		if c := cmp.Compare(rank(b), rank(a)); c != 0 {
			return c
		}
	}
	if ready {
		ta, tb := Condition(a, corev1.PodReady).LastTransitionTime, Condition(b, corev1.PodReady).LastTransitionTime
		if !ta.Equal(&tb) {
			return younger(ta.Time, tb.Time, a, b, now)
		}
	}
	if c := compareRestarts(a, b); c != 0 {
		return c
	}
	if !a.CreationTimestamp.Equal(&b.CreationTimestamp) {
		return younger(a.CreationTimestamp.Time, b.CreationTimestamp.Time, a, b, now)
	}
	return 0
}

func first(a bool) int {
	if a {
		return -1
	}
	return 1
}

// younger sorts the later time first. A zero time counts as the latest.
func younger(ta, tb time.Time, a, b *corev1.Pod, now time.Time) int {
	if now.IsZero() || ta.IsZero() || tb.IsZero() {
		if ta.IsZero() || tb.IsZero() {
			return first(ta.IsZero())
		}
		return tb.Compare(ta)
	}
	if c := cmp.Compare(logAge(now.Sub(ta)), logAge(now.Sub(tb))); c != 0 {
		return c
	}
	return cmp.Compare(a.UID, b.UID)
}

func logAge(d time.Duration) int64 {
	if d <= 0 {
		return -1
	}
	return int64(math.Log2(float64(d)))
}

func deletionCost(p *corev1.Pod) int32 {
	n, err := strconv.ParseInt(p.Annotations[corev1.PodDeletionCost], 10, 32)
	if err != nil {
		return 0
	}
	return int32(n)
}

// compareRestarts sorts pods with more restarts first. Restarts of sidecars count only if those of
// the regular containers are equal.
func compareRestarts(a, b *corev1.Pod) int {
	ra, sa := maxRestarts(a)
	rb, sb := maxRestarts(b)
	if ra != rb {
		return cmp.Compare(rb, ra)
	}
	return cmp.Compare(sb, sa)
}

func maxRestarts(p *corev1.Pod) (regular, sidecar int32) {
	for _, s := range p.Status.ContainerStatuses {
		regular = max(regular, s.RestartCount)
	}
	for _, c := range p.Spec.InitContainers {
		if c.RestartPolicy == nil || *c.RestartPolicy != corev1.ContainerRestartPolicyAlways {
			continue
		}
		for _, s := range p.Status.InitContainerStatuses {
			if s.Name == c.Name {
				sidecar = max(sidecar, s.RestartCount)
			}
		}
	}
	return regular, sidecar
}

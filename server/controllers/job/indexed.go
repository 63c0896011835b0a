package job

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"skiff/server/controllers/reconcile/pods"
)

// intervals is a sorted and merged list of completion indexes. The status contains it as text, such
// as "1,3-5".
type intervals [][2]int

func parseIntervals(s string, completions int) intervals {
	var out intervals
	for part := range strings.SplitSeq(s, ",") {
		a, b, ok := strings.Cut(part, "-")
		first, err := strconv.Atoi(a)
		if err != nil || first >= completions {
			continue
		}
		last := first
		if ok {
			if last, err = strconv.Atoi(b); err != nil {
				continue
			}
		}
		out = append(out, [2]int{first, min(last, completions-1)})
	}
	return out.merged()
}

func (v intervals) merged() intervals {
	s := slices.Clone(v)
	slices.SortFunc(s, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })
	var out intervals
	for _, i := range s {
		if n := len(out); n > 0 && i[0] <= out[n-1][1]+1 {
			out[n-1][1] = max(out[n-1][1], i[1])
		} else {
			out = append(out, i)
		}
	}
	return out
}

// with returns v with additional indexes.
func (v intervals) with(indexes ...int) intervals {
	s := slices.Clone(v)
	for _, i := range indexes {
		s = append(s, [2]int{i, i})
	}
	return s.merged()
}

func (v intervals) total() (n int) {
	for _, i := range v {
		n += i[1] - i[0] + 1
	}
	return n
}

func (v intervals) has(ix int) bool {
	_, ok := slices.BinarySearchFunc(v, ix, func(i [2]int, ix int) int {
		if i[0] <= ix && ix <= i[1] {
			return 0
		}
		return cmp.Compare(i[0], ix)
	})
	return ok
}

// String formats two adjacent indexes as separate numbers and more as a range.
func (v intervals) String() string {
	var parts []string
	for _, i := range v {
		switch {
		case i[0] == i[1]:
			parts = append(parts, strconv.Itoa(i[0]))
		case i[0]+1 == i[1]:
			parts = append(parts, fmt.Sprintf("%d,%d", i[0], i[1]))
		default:
			parts = append(parts, fmt.Sprintf("%d-%d", i[0], i[1]))
		}
	}
	return strings.Join(parts, ",")
}

// indexOf returns a pod's completion index, or -1 if it has none.
func indexOf(p *corev1.Pod) int {
	i, err := strconv.Atoi(p.Annotations[batchv1.JobCompletionIndexAnnotation])
	if err != nil || i < 0 {
		return -1
	}
	return i
}

// countIndexes determines which indexes have succeeded or failed.
func (p *syncState) countIndexes() {
	n := int(*p.job.Spec.Completions)
	p.prevSucceededIndexes = parseIntervals(p.job.Status.CompletedIndexes, n)
	var good, bad []int
	for _, pod := range p.pods {
		if ix := indexOf(pod); pod.Status.Phase == corev1.PodSucceeded && ix >= 0 && ix < n && p.tracked[pod.UID] {
			good = append(good, ix)
		}
	}
	p.succeededIndexes = p.prevSucceededIndexes.with(good...)
	if !p.hasBackoffLimitPerIndex() {
		return
	}
	if s := p.job.Status.FailedIndexes; s != nil {
		p.failedIndexes = parseIntervals(*s, n)
	}
	for _, pod := range p.pods {
		if ix := indexOf(pod); ix >= 0 && ix < n && p.tracked[pod.UID] && p.indexFailed(pod) {
			bad = append(bad, ix)
		}
	}
	p.failedIndexes = p.failedIndexes.with(bad...)
	p.findDelayed(n)
}

// indexFailed reports whether the pod's failure makes its index fail permanently.
func (p *syncState) indexFailed(pod *corev1.Pod) bool {
	if !p.isPodFailed(pod) {
		return false
	}
	_, counts, action := matchPodFailurePolicy(p.job.Spec.PodFailurePolicy, pod)
	if action == batchv1.PodFailurePolicyActionFailIndex {
		return true
	}
	return counts && failureCount(pod) >= *p.job.Spec.BackoffLimitPerIndex
}

func failureCount(pod *corev1.Pod) int32 { return number(pod, batchv1.JobIndexFailureCountAnnotation) }
func ignoredCount(pod *corev1.Pod) int32 {
	return number(pod, batchv1.JobIndexIgnoredFailureCountAnnotation)
}

func number(pod *corev1.Pod, annotation string) int32 {
	n, err := strconv.ParseUint(pod.Annotations[annotation], 10, 31)
	if err != nil {
		return 0
	}
	return int32(n)
}

// findDelayed finds the latest failed pod of each index that will be retried. This pod contains the
// index's failure count and is kept until its replacement exists.
func (p *syncState) findDelayed(n int) {
	p.delayed = map[int]*corev1.Pod{}
	busy := map[int]bool{}
	for _, pod := range p.active {
		busy[indexOf(pod)] = true
	}
	for _, pod := range p.pods {
		ix := indexOf(pod)
		if !p.tracked[pod.UID] || !p.isPodFailed(pod) || ix < 0 || ix >= n || busy[ix] || p.succeededIndexes.has(ix) || p.failedIndexes.has(ix) {
			continue
		}
		last := p.delayed[ix]
		if last == nil || failureCount(last)+ignoredCount(last) <= failureCount(pod)+ignoredCount(pod) {
			p.delayed[ix] = pod
		}
	}
}

// addIndexFailureCount annotates a replacement pod with the number of previous failures of its
// index.
func (p *syncState) addIndexFailureCount(pod *corev1.Pod, ix int) {
	var counted, ignored int32
	if last := p.delayed[ix]; last != nil {
		counted, ignored = failureCount(last), ignoredCount(last)
		if _, counts, _ := matchPodFailurePolicy(p.job.Spec.PodFailurePolicy, last); counts {
			counted++
		} else {
			ignored++
		}
	}
	pod.Annotations[batchv1.JobIndexFailureCountAnnotation] = strconv.Itoa(int(counted))
	if ignored > 0 {
		pod.Annotations[batchv1.JobIndexIgnoredFailureCountAnnotation] = strconv.Itoa(int(ignored))
	}
}

// pendingIndexes returns the first n unfinished indexes without a pod.
func (p *syncState) pendingIndexes(n int) []int {
	taken := append(slices.Clone(p.succeededIndexes), p.failedIndexes...)
	for _, pod := range p.pods {
		if pods.IsActive(pod) || p.onlyReplaceFailedPods() && pods.IsTerminating(pod) {
			if ix := indexOf(pod); ix >= 0 {
				taken = append(taken, [2]int{ix, ix})
			}
		}
	}
	taken = taken.merged()
	var out []int
	next, end := 0, int(*p.job.Spec.Completions)
	for _, i := range append(taken, [2]int{end, end}) {
		for ; next < min(i[0], end) && len(out) < n; next++ {
			out = append(out, next)
		}
		next = i[1] + 1
	}
	return out
}

// dueIndexes returns the indexes whose backoff has ended.
func (p *syncState) dueIndexes(indexes []int) []int {
	var due []int
	for _, ix := range indexes {
		var left time.Duration
		if last := p.delayed[ix]; last != nil {
			left = backoffRecord{count: failureCount(last) + ignoredCount(last) + 1, last: pods.EndTime(last)}.remaining(p.now)
		}
		if left > 0 {
			p.wait(left)
		} else {
			due = append(due, ix)
		}
	}
	return due
}

// duplicateIndexes returns the active pods whose index is out of range or used by a preferred pod,
// and the remaining ones.
func (p *syncState) duplicateIndexes() (rm, left []*corev1.Pod) {
	byIndex := map[int][]*corev1.Pod{}
	for _, pod := range p.active {
		ix := indexOf(pod)
		if ix < 0 || ix >= int(*p.job.Spec.Completions) {
			rm = append(rm, pod)
			continue
		}
		byIndex[ix] = append(byIndex[ix], pod)
	}
	for _, same := range byIndex {
		pods.SortForDeletion(same, nil, time.Time{})
		rm = append(rm, same[:len(same)-1]...)
		left = append(left, same[len(same)-1])
	}
	return rm, left
}

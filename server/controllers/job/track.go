package job

import (
	"context"
	"errors"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/server/controllers/reconcile/pods"
)

// maxUncounted is the maximum number of pods that are listed in the status at a time.
const maxUncounted = 500

// track counts each terminated pod exactly once and finishes the job.
func (p *syncState) track(ctx context.Context, flush bool) error {
	flush = p.countReleased() || flush
	release, named := p.recordUncounted()
	flush = p.setIndexes() || named || flush
	end := p.addInterimCondition(&flush)
	if flush {
		if err := p.write(ctx); err != nil {
			return err
		}
		p.storeBackoffRecord()
	}
	flush = false
	rmErr := p.release(ctx, release)
	flush = p.countReleased()
	if rmErr != nil {
		if flush {
			return errors.Join(rmErr, p.write(ctx))
		}
		return rmErr
	}
	done := p.finish(end)
	if flush || done {
		if err := p.write(ctx); err != nil {
			return err
		}
	}
	if done {
		p.recordFinished(end)
	}
	return nil
}

// countReleased removes pods without the finalizer from uncountedTerminatedPods and adds them to
// the counters.
func (p *syncState) countReleased() bool {
	u := p.job.Status.UncountedTerminatedPods
	keep := func(uid types.UID) bool { return !p.tracked[uid] }
	good := slices.DeleteFunc(slices.Clone(u.Succeeded), keep)
	bad := slices.DeleteFunc(slices.Clone(u.Failed), keep)
	if len(good) == len(u.Succeeded) && len(bad) == len(u.Failed) {
		return false
	}
	p.job.Status.Succeeded += int32(len(u.Succeeded) - len(good))
	p.job.Status.Failed += int32(len(u.Failed) - len(bad))
	u.Succeeded, u.Failed = good, bad
	return true
}

// recordUncounted adds terminated pods to uncountedTerminatedPods. It returns the pods whose
// finalizer may be removed after the status was updated.
func (p *syncState) recordUncounted() (release []*corev1.Pod, named bool) {
	u := p.job.Status.UncountedTerminatedPods
	news := 0
	failing := p.outcome != nil && p.outcome.Type == batchv1.JobFailureTarget
	ordered := slices.Clone(p.pods)
	slices.SortStableFunc(ordered, func(a, b *corev1.Pod) int { return indexOf(a) - indexOf(b) })
	for _, pod := range ordered {
		if !p.tracked[pod.UID] || !p.canRemoveFinalizer(pod) {
			continue
		}
		release = append(release, pod)
		ix := indexOf(pod)
		valid := !p.indexed() || ix >= 0 && ix < int(*p.job.Spec.Completions)
		switch {
		case pod.Status.Phase == corev1.PodSucceeded && !p.uncountedFailed[pod.UID]:
			if p.indexed() {
				named = named || valid && !p.prevSucceededIndexes.has(ix)
				news++
			} else if !p.uncountedSucceeded[pod.UID] {
				u.Succeeded = append(u.Succeeded, pod.UID)
				named = true
			}
		case (p.isPodFailed(pod) || failing) && !p.uncountedFailed[pod.UID] && valid:
			if _, counts, _ := matchPodFailurePolicy(p.job.Spec.PodFailurePolicy, pod); counts {
				u.Failed = append(u.Failed, pod.UID)
				named = true
			}
		}
		if news+len(u.Succeeded)+len(u.Failed) >= maxUncounted {
			p.wait(time.Millisecond)
			break
		}
	}
	return release, named
}

// canRemoveFinalizer reports whether a pod's finalizer may be removed. The pod must have terminated
// and must not be needed for the next attempt of its index. When the job ends, all finalizers may
// be removed.
func (p *syncState) canRemoveFinalizer(pod *corev1.Pod) bool {
	if p.job.DeletionTimestamp != nil || p.outcome != nil || pod.Status.Phase == corev1.PodSucceeded {
		return true
	}
	if !p.isPodFailed(pod) {
		return false
	}
	last := p.delayed[indexOf(pod)]
	return last == nil || last.UID != pod.UID
}

func (p *syncState) setIndexes() bool {
	if !p.indexed() {
		return false
	}
	s, changed := p.succeededIndexes.String(), false
	if s != p.job.Status.CompletedIndexes {
		p.job.Status.CompletedIndexes, changed = s, true
	}
	p.job.Status.Succeeded = int32(p.succeededIndexes.total())
	if p.hasBackoffLimitPerIndex() {
		bad := p.failedIndexes.String()
		if p.job.Status.FailedIndexes == nil || *p.job.Status.FailedIndexes != bad {
			p.job.Status.FailedIndexes, changed = &bad, true
		}
	}
	return changed
}

// addInterimCondition adds the condition for the expected outcome and returns the final condition.
func (p *syncState) addInterimCondition(flush *bool) *batchv1.JobCondition {
	if p.outcome == nil {
		return nil
	}
	if p.has(p.outcome.Type) == nil {
		p.job.Status.Conditions = append(p.job.Status.Conditions, *p.outcome)
		*flush = true
	}
	t := batchv1.JobComplete
	if p.outcome.Type == batchv1.JobFailureTarget {
		t = batchv1.JobFailed
	}
	return p.condition(t, p.outcome.Reason, p.outcome.Message)
}

// finish adds the final condition once all pods have terminated and are counted.
func (p *syncState) finish(end *batchv1.JobCondition) bool {
	u := p.job.Status.UncountedTerminatedPods
	if end == nil || len(u.Succeeded)+len(u.Failed) > 0 || p.terminating > 0 {
		return false
	}
	p.job.Status.Conditions = append(p.job.Status.Conditions, *end)
	if end.Type == batchv1.JobComplete {
		p.job.Status.CompletionTime = &end.LastTransitionTime
	}
	return true
}

func (p *syncState) recordFinished(end *batchv1.JobCondition) {
	if end.Type == batchv1.JobComplete {
		p.control.Events.Event(p.job, corev1.EventTypeNormal, "Completed", "Job completed")
		return
	}
	p.control.Events.Event(p.job, corev1.EventTypeWarning, end.Reason, end.Message)
}

func (p *syncState) write(ctx context.Context) error {
	out, err := p.client.BatchV1().Jobs(p.job.Namespace).UpdateStatus(ctx, p.job, metav1.UpdateOptions{})
	if err != nil {
		return err
	}
	p.jobExpectations.Wrote(p.key, out.ResourceVersion)
	p.job = out
	if p.job.Status.UncountedTerminatedPods == nil {
		p.job.Status.UncountedTerminatedPods = &batchv1.UncountedTerminatedPods{}
	}
	return nil
}

// release removes the finalizer from the pods and updates the tracked pods.
func (p *syncState) release(ctx context.Context, list []*corev1.Pod) error {
	done := make(chan types.UID, len(list))
	err := pods.ForEach(list, func(pod *corev1.Pod) error {
		if err := p.removeTrackingFinalizer(ctx, pod); err != nil {
			return err
		}
		p.markReleased(p.key, pod.UID)
		done <- pod.UID
		return nil
	})
	close(done)
	for uid := range done {
		delete(p.tracked, uid)
	}
	return err
}

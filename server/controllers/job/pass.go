package job

import (
	"context"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/seconds"
	"skiff/server/controllers/reconcile/pods"
)

// syncState is the state of a job and its pods during a reconcile.
type syncState struct {
	*reconciler
	key  string
	job  *batchv1.Job // a copy whose status is modified
	pods []*corev1.Pod
	now  time.Time
	// requeueAfter is the time until the next reconcile, 0 for none.
	requeueAfter time.Duration

	// tracked contains the pods that have the tracking finalizer.
	tracked map[types.UID]bool

	active                                 []*corev1.Pod
	ready, terminating                     int32
	uncountedSucceeded, uncountedFailed    map[types.UID]bool
	succeeded, failed                      int32
	prevSucceededIndexes, succeededIndexes intervals
	failedIndexes                          intervals
	// delayed contains, by index, the failed pods that are kept until their index is retried.
	delayed map[int]*corev1.Pod
	backoff backoffRecord
	// outcome is the condition that determines how the job ends: FailureTarget or
	// SuccessCriteriaMet.
	outcome *batchv1.JobCondition
}

func (p *syncState) indexed() bool {
	return ptr.Deref(p.job.Spec.CompletionMode, batchv1.NonIndexedCompletion) == batchv1.IndexedCompletion
}
func (p *syncState) hasBackoffLimitPerIndex() bool { return p.job.Spec.BackoffLimitPerIndex != nil }
func (p *syncState) suspended() bool               { return ptr.Deref(p.job.Spec.Suspend, false) }

// onlyReplaceFailedPods reports whether a terminating pod is replaced only after it has failed.
func (p *syncState) onlyReplaceFailedPods() bool {
	return p.job.Spec.PodReplacementPolicy != nil && *p.job.Spec.PodReplacementPolicy == batchv1.Failed || p.job.Spec.PodFailurePolicy != nil
}

// isPodFailed reports whether a pod counts as failed. Terminating pods count as well, because they
// may never reach that phase, unless the job replaces only failed pods.
func (p *syncState) isPodFailed(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodFailed {
		return true
	}
	return !p.onlyReplaceFailedPods() && pod.DeletionTimestamp != nil && pod.Status.Phase != corev1.PodSucceeded
}

// run makes the necessary changes and updates the status.
func (p *syncState) run(ctx context.Context) error {
	p.countPods()
	if p.job.Status.StartTime == nil && !p.suspended() {
		t := metav1.NewTime(p.now)
		p.job.Status.StartTime = &t
	}
	p.decideOutcome()
	before := p.job.Status.DeepCopy()
	active := int32(len(p.active))
	var actErr error
	if p.outcome != nil {
		deleted, err := p.deletePods(ctx, p.active)
		if deleted != active {
			p.outcome = nil // wait until all pods are being deleted
		}
		active -= deleted
		actErr = err
	} else {
		if p.job.DeletionTimestamp == nil {
			active, actErr = p.manage(ctx)
			p.setSuspended()
		}
		if p.complete(active) {
			p.outcome = p.condition(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonCompletionsReached, "Reached expected number of succeeded pods")
		}
	}
	changed := active != before.Active || before.Ready == nil || *before.Ready != p.ready ||
		before.Terminating == nil || *before.Terminating != p.terminating || len(before.Conditions) != len(p.job.Status.Conditions) || !slices.Equal(before.Conditions, p.job.Status.Conditions)
	p.job.Status.Active, p.job.Status.Ready, p.job.Status.Terminating = active, &p.ready, &p.terminating
	if err := p.track(ctx, changed); err != nil {
		return fmt.Errorf("tracking status: %w", err)
	}
	return actErr
}

// countPods initializes the state from the pods.
func (p *syncState) countPods() {
	if p.job.Status.UncountedTerminatedPods == nil {
		p.job.Status.UncountedTerminatedPods = &batchv1.UncountedTerminatedPods{}
	}
	p.uncountedSucceeded, p.uncountedFailed = set(p.job.Status.UncountedTerminatedPods.Succeeded), set(p.job.Status.UncountedTerminatedPods.Failed)
	p.tracked = p.reconciler.trackedPods(p.key, p.pods)
	p.active = pods.Filter(p.pods, pods.IsActive)
	for _, pod := range p.active {
		if pods.IsReady(pod) {
			p.ready++
		}
	}
	p.terminating = int32(len(pods.Filter(p.pods, pods.IsTerminating)))
	good := p.uncounted(p.uncountedSucceeded, func(pod *corev1.Pod) bool { return pod.Status.Phase == corev1.PodSucceeded })
	bad := p.uncounted(p.uncountedFailed, p.isPodFailed)
	counted := 0
	for _, pod := range bad {
		if _, counts, _ := matchPodFailurePolicy(p.job.Spec.PodFailurePolicy, pod); counts {
			counted++
		}
	}
	p.succeeded = p.job.Status.Succeeded + int32(len(good)+len(p.uncountedSucceeded))
	p.failed = p.job.Status.Failed + int32(counted+len(p.uncountedFailed))
	p.backoff = p.newBackoffRecord(good, bad)
	if p.indexed() {
		p.countIndexes()
		p.succeeded = int32(p.succeededIndexes.total())
	}
}

func set(uids []types.UID) map[types.UID]bool {
	out := make(map[types.UID]bool, len(uids))
	for _, u := range uids {
		out[u] = true
	}
	return out
}

// uncounted returns the pods that match f and have not been counted yet.
func (p *syncState) uncounted(known map[types.UID]bool, f func(*corev1.Pod) bool) []*corev1.Pod {
	return pods.Filter(p.pods, func(pod *corev1.Pod) bool {
		if !p.tracked[pod.UID] || known[pod.UID] {
			return false
		}
		if p.indexed() {
			if ix := indexOf(pod); ix < 0 || ix >= int(*p.job.Spec.Completions) {
				return false
			}
		}
		return f(pod)
	})
}

// decideOutcome determines whether and how the job must end.
func (p *syncState) decideOutcome() {
	if c := p.has(batchv1.JobSuccessCriteriaMet); c != nil {
		p.outcome = c
		return
	}
	if c := p.has(batchv1.JobFailureTarget); c != nil {
		p.outcome = c
		return
	}
	if msg := p.policyFailure(); msg != "" {
		p.fail(batchv1.JobReasonPodFailurePolicy, msg)
		return
	}
	deadline := p.job.Spec.ActiveDeadlineSeconds
	var left time.Duration
	if deadline != nil && !p.suspended() && p.job.Status.StartTime != nil {
		left = seconds.Duration(*deadline) - p.now.Sub(p.job.Status.StartTime.Time)
	}
	switch {
	case p.failed > *p.job.Spec.BackoffLimit || p.pastBackoffLimitOnFailure():
		p.fail(batchv1.JobReasonBackoffLimitExceeded, "Job has reached the specified backoff limit")
		return
	case deadline != nil && !p.suspended() && left <= 0:
		p.fail(batchv1.JobReasonDeadlineExceeded, "Job was active longer than specified deadline")
		return
	default:
		p.wait(left)
	}
	if !p.indexed() {
		return
	}
	if p.hasBackoffLimitPerIndex() {
		bad := p.failedIndexes.total()
		switch {
		case p.job.Spec.MaxFailedIndexes != nil && bad > int(*p.job.Spec.MaxFailedIndexes):
			p.fail(batchv1.JobReasonMaxFailedIndexesExceeded, "Job has exceeded the specified maximal number of failed indexes")
			return
		case bad > 0 && bad+p.succeededIndexes.total() >= int(*p.job.Spec.Completions):
			p.fail(batchv1.JobReasonFailedIndexes, "Job has failed indexes")
			return
		}
	}
	if msg, ok := p.matchSuccessPolicy(); ok {
		p.outcome = p.condition(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonSuccessPolicy, msg)
	}
}

func (p *syncState) fail(reason, msg string) {
	p.outcome = p.condition(batchv1.JobFailureTarget, reason, msg)
}

func (p *syncState) condition(t batchv1.JobConditionType, reason, msg string) *batchv1.JobCondition {
	now := metav1.NewTime(p.now)
	return &batchv1.JobCondition{Type: t, Status: corev1.ConditionTrue, Reason: reason, Message: msg, LastProbeTime: now, LastTransitionTime: now}
}

func (p *syncState) has(t batchv1.JobConditionType) *batchv1.JobCondition {
	for i := range p.job.Status.Conditions {
		if c := &p.job.Status.Conditions[i]; c.Type == t && c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return nil
}

// pastBackoffLimitOnFailure reports whether the container restarts of pods with restart policy
// OnFailure reach the backoff limit.
func (p *syncState) pastBackoffLimitOnFailure() bool {
	if p.job.Spec.Template.Spec.RestartPolicy != corev1.RestartPolicyOnFailure {
		return false
	}
	n, failed := int32(0), false
	for _, pod := range p.pods {
		if pod.Status.Phase != corev1.PodRunning && pod.Status.Phase != corev1.PodPending {
			continue
		}
		for i, list := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
			for _, s := range list {
				n += s.RestartCount
				failed = failed || s.RestartCount > 0 && !restartedForBoot(&s, i == 0)
			}
		}
	}
	if !failed {
		return false
	}
	if *p.job.Spec.BackoffLimit == 0 {
		return n > 0
	}
	return n >= *p.job.Spec.BackoffLimit
}

// restartedForBoot reports whether a container's last run has not failed: a shutdown has ended it, or it is
// an init container that had succeeded, and runs again in a new sandbox.
func restartedForBoot(s *corev1.ContainerStatus, init bool) bool {
	last := s.LastTerminationState.Terminated
	return last != nil && (last.Reason == nodeutil.ReasonNodeShutdown || init && last.ExitCode == 0)
}

func (p *syncState) complete(active int32) bool {
	if p.job.Spec.Completions == nil {
		return p.succeeded > 0 && active == 0
	}
	return p.succeeded >= *p.job.Spec.Completions && active == 0
}

// setSuspended updates the Suspended condition. It resets the start time when the job is suspended
// or resumed.
func (p *syncState) setSuspended() {
	if p.suspended() {
		if p.setCondition(batchv1.JobSuspended, corev1.ConditionTrue, "JobSuspended", "Job suspended") {
			p.control.Events.Event(p.job, corev1.EventTypeNormal, "Suspended", "Job suspended")
		}
		p.job.Status.StartTime = nil
		return
	}
	if p.setCondition(batchv1.JobSuspended, corev1.ConditionFalse, "JobResumed", "Job resumed") {
		p.control.Events.Event(p.job, corev1.EventTypeNormal, "Resumed", "Job resumed")
		t := metav1.NewTime(p.now)
		p.job.Status.StartTime = &t
	}
}

// setCondition adds a condition or changes its status, and reports whether it changed anything. It
// does not add conditions that are not true.
func (p *syncState) setCondition(t batchv1.JobConditionType, status corev1.ConditionStatus, reason, msg string) bool {
	for i := range p.job.Status.Conditions {
		c := &p.job.Status.Conditions[i]
		if c.Type != t {
			continue
		}
		if c.Status == status {
			return false
		}
		*c = *p.condition(t, reason, msg)
		c.Status = status
		return true
	}
	if status != corev1.ConditionTrue {
		return false
	}
	p.job.Status.Conditions = append(p.job.Status.Conditions, *p.condition(t, reason, msg))
	return true
}

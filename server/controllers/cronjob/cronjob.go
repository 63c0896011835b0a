// Package cronjob creates Jobs from CronJobs on schedule.
package cronjob

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
	_ "time/tzdata" // for systems without a time zone database

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/seconds"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllerref"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/jobs"
)

// Limits per CronJob that apply regardless of its schedule and history limits.
const (
	maxActive  = 100  // unfinished jobs
	maxHistory = 1000 // finished jobs of each kind
)

var gvk = batchv1.SchemeGroupVersion.WithKind("CronJob")

// New returns the CronJob controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) reconcile.Controller {
	cronJobs, jobInformer := f.CronJobs(), f.Jobs()
	r := &reconciler{
		client: client, events: events, clock: clk, crons: cronJobs.Lister(), jobs: jobInformer.Lister(),
		expectations: expectations.New(cronJobs.Informer().GetIndexer()), jobExpectations: expectations.New(jobInformer.Informer().GetIndexer()),
		known: map[string]knownSchedule{},
	}
	return reconcile.Controller{
		Name: "cronjob", Reconciler: r, Workers: 5,
		Sources: []reconcile.Source{reconcile.For(cronJobs.Informer()), controllerref.Owns[batchv1.Job](jobInformer.Informer(), gvk, nil)},
	}
}

type reconciler struct {
	client                        kubernetes.Interface
	events                        record.EventRecorder
	clock                         clock.PassiveClock
	crons                         batchlisters.CronJobLister
	jobs                          batchlisters.JobLister
	expectations, jobExpectations *expectations.Tracker

	mu    sync.Mutex
	known map[string]knownSchedule
}

// knownSchedule is the schedule that a CronJob last had. since is the time when it changed, or zero
// if the controller has not seen a change.
type knownSchedule struct {
	spec, zone string
	since      time.Time
}

// scheduledSince returns the time when the CronJob got its current schedule, or zero if that was
// before the process started. Start times of a new schedule that lie in the past must not be made
// up for.
func (r *reconciler) scheduledSince(key, spec, zone string, now time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	k, ok := r.known[key]
	if !ok || k.spec != spec || k.zone != zone {
		k = knownSchedule{spec: spec, zone: zone}
		if ok {
			k.since = now
		}
		r.known[key] = k
	}
	return k.since
}

func (r *reconciler) forget(key string) {
	r.expectations.Forget(key)
	r.jobExpectations.Forget(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.known, key)
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	current := r.expectations.Satisfied(key) && r.jobExpectations.Satisfied(key)
	cached, err := r.crons.CronJobs(ns).Get(name)
	if apierrors.IsNotFound(err) {
		r.forget(key)
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if !current {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	all, err := r.jobs.Jobs(ns).List(labels.Everything())
	if err != nil {
		return reconcile.Result{}, err
	}
	p := &syncState{reconciler: r, key: key, cron: cached.DeepCopy(), now: r.clock.Now()}
	for _, j := range all {
		if metav1.IsControlledBy(j, cached) {
			p.jobs = append(p.jobs, j)
		}
	}
	err = p.run(ctx)
	if werr := p.updateStatus(ctx, cached); err == nil {
		err = werr
	}
	return reconcile.Result{RequeueAfter: p.requeueAfter}, err
}

// syncState is the state of one CronJob during a reconcile.
type syncState struct {
	*reconciler
	key  string
	cron *batchv1.CronJob // a copy
	jobs []*batchv1.Job
	now  time.Time
	// since is the time when the CronJob got its current schedule; see scheduledSince.
	since        time.Time
	requeueAfter time.Duration
}

func (p *syncState) run(ctx context.Context) error {
	if err := p.cleanup(ctx); err != nil {
		return err
	}
	if err := p.updateActive(ctx); err != nil {
		return err
	}
	if p.cron.DeletionTimestamp != nil {
		return nil
	}
	zone := ""
	if p.cron.Spec.TimeZone != nil {
		zone = *p.cron.Spec.TimeZone
		if _, err := time.LoadLocation(zone); err != nil {
			p.events.Eventf(p.cron, corev1.EventTypeWarning, "UnknownTimeZone", "invalid timeZone: %q: %s", zone, err)
			return nil
		}
	}
	p.since = p.scheduledSince(p.key, p.cron.Spec.Schedule, zone, p.now)
	if ptr.Deref(p.cron.Spec.Suspend, false) {
		return nil
	}
	s, err := parse(p.cron.Spec.Schedule, zone)
	if err != nil {
		p.events.Eventf(p.cron, corev1.EventTypeWarning, "UnparseableSchedule", "unparseable schedule: %q : %s", p.cron.Spec.Schedule, err)
		return nil
	}
	p.requeueAfter = s.Next(p.now).Sub(p.now) + 100*time.Millisecond
	return p.start(ctx, s)
}

// updateActive updates the list of active jobs in the status.
func (p *syncState) updateActive(ctx context.Context) error {
	own := map[types.UID]bool{}
	for _, j := range p.jobs {
		own[j.UID] = true
		end := jobs.FinishedCondition(j)
		listed := p.inActiveList(j.UID)
		switch {
		case end != nil && listed:
			p.deleteFromActiveList(j.UID)
			p.events.Eventf(p.cron, corev1.EventTypeNormal, "SawCompletedJob", "Saw completed job: %s, condition: %v", j.Name, end.Type)
		case end == nil && !listed:
			// Created manually, or by a reconcile that failed to update the status.
			p.events.Eventf(p.cron, corev1.EventTypeWarning, "UnexpectedJob", "Saw a job that the controller did not create or forgot: %s", j.Name)
		}
		if at := j.Status.CompletionTime; end != nil && end.Type == batchv1.JobComplete && at != nil &&
			(p.cron.Status.LastSuccessfulTime == nil || at.After(p.cron.Status.LastSuccessfulTime.Time)) {
			p.cron.Status.LastSuccessfulTime = at
		}
	}
	for _, a := range slices.Clone(p.cron.Status.Active) {
		if own[a.UID] {
			continue
		}
		j, err := p.client.BatchV1().Jobs(p.cron.Namespace).Get(ctx, a.Name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err), err == nil && j.UID != a.UID:
			p.events.Eventf(p.cron, corev1.EventTypeNormal, "MissingJob", "Active job went missing: %v", a.Name)
			p.deleteFromActiveList(a.UID)
		case err != nil:
			return err
		}
	}
	return nil
}

func (p *syncState) inActiveList(uid types.UID) bool {
	return slices.ContainsFunc(p.cron.Status.Active, func(a corev1.ObjectReference) bool { return a.UID == uid })
}

func (p *syncState) deleteFromActiveList(uid types.UID) {
	p.cron.Status.Active = slices.DeleteFunc(p.cron.Status.Active, func(a corev1.ObjectReference) bool { return a.UID == uid })
}

// start creates the job for the latest start time that has passed, unless it already exists.
func (p *syncState) start(ctx context.Context, s schedule) error {
	at, missed := mostRecentScheduleTime(p.cron, p.since, p.now, s)
	if at.IsZero() {
		return nil
	}
	if missed > 100 {
		p.events.Eventf(p.cron, corev1.EventTypeWarning, "TooManyMissedTimes", "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew")
	}
	if d := p.cron.Spec.StartingDeadlineSeconds; d != nil && at.Add(seconds.Duration(*d)).Before(p.now) {
		p.events.Eventf(p.cron, corev1.EventTypeWarning, "MissSchedule", "Missed scheduled time to start a job: %s", at.UTC().Format(time.RFC1123Z))
		return nil
	}
	name := jobName(p.cron, at)
	if slices.ContainsFunc(p.cron.Status.Active, func(a corev1.ObjectReference) bool { return a.Name == name }) ||
		p.cron.Status.LastScheduleTime.Equal(&metav1.Time{Time: at}) {
		return nil
	}
	if len(p.cron.Status.Active) > 0 {
		if len(p.cron.Status.Active) >= maxActive && p.cron.Spec.ConcurrencyPolicy != batchv1.ReplaceConcurrent {
			p.events.Eventf(p.cron, corev1.EventTypeWarning, "TooManyActiveJobs", "Not starting job because %d are running; it starts when one of them ends", maxActive)
			return nil
		}
		switch p.cron.Spec.ConcurrencyPolicy {
		case batchv1.ForbidConcurrent:
			p.events.Eventf(p.cron, corev1.EventTypeNormal, "JobAlreadyActive", "Not starting job because prior execution is running and concurrency policy is Forbid")
			return nil
		case batchv1.ReplaceConcurrent:
			if err := p.deleteActive(ctx); err != nil {
				return err
			}
		}
	}
	return p.create(ctx, name, at)
}

// deleteActive deletes the active jobs.
func (p *syncState) deleteActive(ctx context.Context) error {
	for _, a := range slices.Clone(p.cron.Status.Active) {
		if err := p.delete(ctx, a.Name, a.UID); err != nil {
			return err
		}
		p.deleteFromActiveList(a.UID)
	}
	return nil
}

func (p *syncState) delete(ctx context.Context, name string, uid types.UID) error {
	err := p.client.BatchV1().Jobs(p.cron.Namespace).Delete(ctx, name, metav1.DeleteOptions{
		PropagationPolicy: ptr.To(metav1.DeletePropagationBackground), Preconditions: &metav1.Preconditions{UID: &uid},
	})
	switch {
	case apierrors.IsNotFound(err), apierrors.IsConflict(err):
		return nil
	case err != nil:
		p.events.Eventf(p.cron, corev1.EventTypeWarning, "FailedDelete", "Deleted job: %v", err)
		return err
	}
	p.events.Eventf(p.cron, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted job %v", name)
	return nil
}

func (p *syncState) create(ctx context.Context, name string, at time.Time) error {
	client := p.client.BatchV1().Jobs(p.cron.Namespace)
	j, err := client.Create(ctx, p.newJob(name, at), metav1.CreateOptions{})
	switch {
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		return err
	case apierrors.IsAlreadyExists(err):
		// Created by an earlier reconcile that failed to update the status.
		if j, err = client.Get(ctx, name, metav1.GetOptions{}); err != nil {
			return err
		}
		if !metav1.IsControlledBy(j, p.cron) {
			return nil
		}
	case err != nil:
		p.events.Eventf(p.cron, corev1.EventTypeWarning, "FailedCreate", "Error creating job: %v", err)
		return err
	default:
		p.jobExpectations.Wrote(p.key, j.ResourceVersion)
		p.events.Eventf(p.cron, corev1.EventTypeNormal, "SuccessfulCreate", "Created job %v", j.Name)
	}
	if !jobs.IsFinished(j) && !p.inActiveList(j.UID) {
		p.cron.Status.Active = append(p.cron.Status.Active, corev1.ObjectReference{
			Kind: "Job", APIVersion: "batch/v1", Namespace: j.Namespace, Name: j.Name, UID: j.UID, ResourceVersion: j.ResourceVersion,
		})
	}
	p.cron.Status.LastScheduleTime = &metav1.Time{Time: at}
	return nil
}

func (p *syncState) newJob(name string, at time.Time) *batchv1.Job {
	template := p.cron.Spec.JobTemplate.DeepCopy()
	zone := time.UTC
	if z := p.cron.Spec.TimeZone; z != nil {
		if l, err := time.LoadLocation(*z); err == nil {
			zone = l
		}
	}
	j := &batchv1.Job{
		Name: name, Namespace: p.cron.Namespace, Labels: maps.Clone(template.Labels), Annotations: maps.Clone(template.Annotations),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(p.cron, gvk)},
		Spec:            template.Spec,
	}
	metav1.SetMetaDataAnnotation(&j.ObjectMeta, batchv1.CronJobScheduledTimestampAnnotation, at.In(zone).Format(time.RFC3339))
	return j
}

// cleanup deletes the oldest finished jobs that exceed the history limits.
func (p *syncState) cleanup(ctx context.Context) error {
	for how, limit := range map[batchv1.JobConditionType]*int32{
		batchv1.JobComplete: p.cron.Spec.SuccessfulJobsHistoryLimit, batchv1.JobFailed: p.cron.Spec.FailedJobsHistoryLimit,
	} {
		if limit == nil {
			continue
		}
		var old []*batchv1.Job
		for _, j := range p.jobs {
			if end := jobs.FinishedCondition(j); end != nil && end.Type == how && j.DeletionTimestamp == nil {
				old = append(old, j)
			}
		}
		slices.SortFunc(old, func(a, b *batchv1.Job) int {
			return cmp.Or(startTime(a).Compare(startTime(b)), cmp.Compare(a.Name, b.Name))
		})
		for i := 0; i < len(old)-min(int(*limit), maxHistory); i++ {
			if err := p.delete(ctx, old[i].Name, old[i].UID); err != nil {
				return err
			}
			p.deleteFromActiveList(old[i].UID)
		}
	}
	return nil
}

func startTime(j *batchv1.Job) time.Time {
	if j.Status.StartTime != nil {
		return j.Status.StartTime.Time
	}
	return time.Unix(1<<40, 0) // not started yet, sorts last
}

func (p *syncState) updateStatus(ctx context.Context, cached *batchv1.CronJob) error {
	if apiequality.Semantic.DeepEqual(cached.Status, p.cron.Status) {
		return nil
	}
	out, err := p.client.BatchV1().CronJobs(p.cron.Namespace).UpdateStatus(ctx, p.cron, metav1.UpdateOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("unable to update status for %s (rv = %s): %w", p.key, p.cron.ResourceVersion, err)
	}
	p.expectations.Wrote(p.key, out.ResourceVersion)
	return nil
}

// Package job implements the Job controller.
//
// # Counting pods exactly once
//
// A job's pods have the finalizer batch.kubernetes.io/job-tracking, so that none is deleted before
// it is counted. When pods terminate, the controller first adds their UIDs to the job's status
// (uncountedTerminatedPods), then removes the finalizer, and finally removes the UIDs and increases
// the counters in a single update (KEP-2307). It can resume after an interruption at any step. Each
// reconcile waits until the caches contain all earlier writes (package expectations).
package job

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllerref"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/jobs"
	"skiff/server/controllers/reconcile/pods"
)

var gvk = batchv1.SchemeGroupVersion.WithKind("Job")

// orphanPodKey marks the key of a pod that has the finalizer but no controller.
const orphanPodKey = "pod!"

// New returns the Job controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	jobInformer, podInformer := f.Jobs(), f.Pods().Informer()
	if err := pods.AddIndexers(podInformer); err != nil {
		return reconcile.Controller{}, err
	}
	tracker := expectations.New(podInformer.GetIndexer())
	limiter := pods.NewCreationLimiter(podInformer.GetIndexer(), events, clk)
	r := &reconciler{
		client: client, control: pods.Control{Client: client, Events: events, Expectations: tracker, Limiter: limiter}, clock: clk,
		jobs: jobInformer.Lister(), pods: podInformer.GetIndexer(), backoffRecords: map[string]backoffRecord{}, released: map[string]map[types.UID]bool{},
		limiter:      limiter,
		expectations: tracker, jobExpectations: expectations.New(jobInformer.Informer().GetIndexer()),
	}
	orphan := func(p *corev1.Pod, enqueue func(string)) {
		if hasTrackingFinalizer(p) {
			enqueue(orphanPodKey + reconcile.Key(p))
		}
		controllerref.EnqueueMatching(jobInformer.Informer().GetIndexer(), p, func(j *batchv1.Job) *metav1.LabelSelector { return j.Spec.Selector }, enqueue)
	}
	return reconcile.Controller{
		Name: "job", Reconciler: r, Workers: 5,
		Sources: []reconcile.Source{reconcile.For(jobInformer.Informer()), controllerref.Owns(podInformer, gvk, orphan)},
	}, nil
}

type reconciler struct {
	client                        kubernetes.Interface
	control                       pods.Control
	clock                         clock.PassiveClock
	jobs                          batchlisters.JobLister
	pods                          cache.Indexer
	limiter                       *pods.CreationLimiter
	expectations, jobExpectations *expectations.Tracker

	mu             sync.Mutex
	backoffRecords map[string]backoffRecord
	// released contains, by job, the pods whose finalizer was removed but may still be in the
	// cache.
	released map[string]map[types.UID]bool
}

func hasTrackingFinalizer(p *corev1.Pod) bool {
	return slices.Contains(p.Finalizers, batchv1.JobTrackingFinalizer)
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	if pod, ok := strings.CutPrefix(key, orphanPodKey); ok {
		return reconcile.Result{}, r.syncOrphanPod(ctx, pod)
	}
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	current := r.expectations.Satisfied(key) && r.jobExpectations.Satisfied(key)
	job, err := r.jobs.Jobs(ns).Get(name)
	if apierrors.IsNotFound(err) {
		r.forget(key)
		return reconcile.Result{}, r.releaseDeletedJob(ctx, ns, name)
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if m := job.Spec.ManagedBy; m != nil && *m != batchv1.JobControllerName {
		return reconcile.Result{}, nil
	}
	if jobs.IsFinished(job) {
		r.forget(key)
		return reconcile.Result{}, r.releaseFinishedJob(ctx, job)
	}
	if !current {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	own, err := r.claimPods(ctx, job)
	if err != nil {
		return reconcile.Result{}, err
	}
	if _, going := expectations.SplitDeleted(r.expectations, key, own); len(going) > 0 {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	p := &syncState{reconciler: r, key: key, job: job.DeepCopy(), pods: own, now: r.clock.Now()}
	if err = p.run(ctx); apierrors.IsNotFound(err) {
		return reconcile.Result{}, nil // the job was deleted; that event releases the pods
	}
	return reconcile.Result{RequeueAfter: p.requeueAfter}, err
}

func (r *reconciler) forget(key string) {
	r.expectations.Forget(key)
	r.jobExpectations.Forget(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.backoffRecords, key)
	delete(r.released, key)
}

// trackedPods returns the pods that have the finalizer, except for those from which it was already
// removed.
func (r *reconciler) trackedPods(key string, own []*corev1.Pod) map[types.UID]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, behind := map[types.UID]bool{}, map[types.UID]bool{}
	for _, p := range own {
		switch {
		case !hasTrackingFinalizer(p):
		case r.released[key][p.UID]:
			behind[p.UID] = true
		default:
			out[p.UID] = true
		}
	}
	if r.released[key] = behind; len(behind) == 0 {
		delete(r.released, key)
	}
	return out
}

func (r *reconciler) markReleased(key string, uid types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.released[key] == nil {
		r.released[key] = map[types.UID]bool{}
	}
	r.released[key][uid] = true
}

// claimPods adopts matching pods, adding the finalizer, and returns all pods of the job.
func (r *reconciler) claimPods(ctx context.Context, job *batchv1.Job) ([]*corev1.Pod, error) {
	selector, err := metav1.LabelSelectorAsSelector(job.Spec.Selector)
	if err != nil {
		return nil, fmt.Errorf("couldn't convert Job selector: %w", err)
	}
	all, err := pods.ControlledOrOrphaned(r.pods, job)
	if err != nil {
		return nil, err
	}
	claimer := &controllerref.Manager{
		Owner: job, Kind: gvk, Selector: selector, Finalizers: []string{batchv1.JobTrackingFinalizer},
		GetLive: func(ctx context.Context) (metav1.Object, error) {
			return r.client.BatchV1().Jobs(job.Namespace).Get(ctx, job.Name, metav1.GetOptions{})
		},
		Patch: func(ctx context.Context, name string, patch []byte) error {
			return r.control.Patch(ctx, job.Namespace, name, patch)
		},
	}
	return controllerref.Claim(ctx, claimer, all, nil)
}

// syncOrphanPod removes the finalizer from a pod without a controller.
func (r *reconciler) syncOrphanPod(ctx context.Context, key string) error {
	obj, ok, err := r.pods.GetByKey(key)
	if err != nil || !ok {
		return err
	}
	p := obj.(*corev1.Pod)
	if metav1.GetControllerOfNoCopy(p) != nil || !hasTrackingFinalizer(p) {
		return nil
	}
	return r.removeTrackingFinalizer(ctx, p)
}

// releaseDeletedJob removes the finalizer from the pods of a deleted job.
func (r *reconciler) releaseDeletedJob(ctx context.Context, ns, name string) error {
	objs, err := r.pods.ByIndex(cache.NamespaceIndex, ns)
	if err != nil {
		return err
	}
	var lost []*corev1.Pod
	for _, o := range objs {
		p := o.(*corev1.Pod)
		if key, ok := controllerref.ControllerKey(p, gvk); ok && key == ns+"/"+name && hasTrackingFinalizer(p) {
			lost = append(lost, p)
		}
	}
	return r.removeTrackingFinalizers(ctx, lost)
}

// releaseFinishedJob removes the finalizer from pods that appeared too late to be counted.
func (r *reconciler) releaseFinishedJob(ctx context.Context, job *batchv1.Job) error {
	own, err := pods.ControlledBy(r.pods, job)
	if err != nil {
		return err
	}
	return r.removeTrackingFinalizers(ctx, pods.Filter(own, func(p *corev1.Pod) bool {
		return hasTrackingFinalizer(p) && (pods.IsTerminal(p) || p.DeletionTimestamp != nil)
	}))
}

func (r *reconciler) removeTrackingFinalizers(ctx context.Context, list []*corev1.Pod) error {
	return pods.ForEach(list, func(p *corev1.Pod) error { return r.removeTrackingFinalizer(ctx, p) })
}

// removeTrackingFinalizer removes the finalizer from a pod.
func (r *reconciler) removeTrackingFinalizer(ctx context.Context, p *corev1.Pod) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"uid": p.UID, "$deleteFromPrimitiveList/finalizers": []string{batchv1.JobTrackingFinalizer},
	}})
	if err != nil {
		return err
	}
	err = r.control.Patch(ctx, p.Namespace, p.Name, patch)
	if apierrors.IsNotFound(err) || apierrors.IsInvalid(err) || apierrors.IsConflict(err) {
		return nil // deleted or replaced by another pod with the same name
	}
	return err
}

// wait schedules the next reconcile after d, unless an earlier one is scheduled.
func (p *syncState) wait(d time.Duration) {
	if d > 0 && (p.requeueAfter == 0 || d < p.requeueAfter) {
		p.requeueAfter = d
	}
}

// Package ttlafterfinished deletes jobs when spec.ttlSecondsAfterFinished has passed since they
// finished.
package ttlafterfinished

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/jobs"
)

// New returns the controller.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock) reconcile.Controller {
	informer := f.Jobs()
	return reconcile.Controller{
		Name: "ttl-after-finished", Reconciler: &reconciler{client: client, jobs: informer.Lister(), clock: clk}, Workers: 2,
		Sources: []reconcile.Source{reconcile.Watch(informer.Informer(), func(_, new *batchv1.Job, enqueue func(string)) {
			if new != nil && new.DeletionTimestamp == nil && new.Spec.TTLSecondsAfterFinished != nil && jobs.IsFinished(new) {
				enqueue(reconcile.Key(new))
			}
		})},
	}
}

type reconciler struct {
	client kubernetes.Interface
	jobs   batchlisters.JobLister
	clock  clock.PassiveClock
}

func (r *reconciler) timeLeft(j *batchv1.Job) (time.Duration, bool) {
	end := jobs.FinishedCondition(j)
	if j.DeletionTimestamp != nil || j.Spec.TTLSecondsAfterFinished == nil || end == nil || end.LastTransitionTime.IsZero() {
		return 0, false
	}
	return end.LastTransitionTime.Add(time.Duration(*j.Spec.TTLSecondsAfterFinished) * time.Second).Sub(r.clock.Now()), true
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	job, err := r.jobs.Jobs(ns).Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if left, ok := r.timeLeft(job); !ok || left > 0 {
		return reconcile.Result{RequeueAfter: max(left, 0)}, nil
	}
	// The cache may be stale and the TTL may have been extended, so check the current job.
	fresh, err := r.client.BatchV1().Jobs(ns).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if left, ok := r.timeLeft(fresh); !ok || left > 0 {
		return reconcile.Result{RequeueAfter: max(left, 0)}, nil
	}
	err = r.client.BatchV1().Jobs(ns).Delete(ctx, name, metav1.DeleteOptions{
		PropagationPolicy: ptr.To(metav1.DeletePropagationForeground),
		Preconditions:     &metav1.Preconditions{UID: &fresh.UID, ResourceVersion: &fresh.ResourceVersion},
	})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}

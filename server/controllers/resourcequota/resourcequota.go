// Package resourcequota counts what the objects of a namespace use, and writes it to the status of
// its quotas. Admission adds to that status in the transaction of each write, so the controller's
// work is the first count, and releasing what is no longer used.
//
// It reads the quotas first and the objects afterwards, both from the API server, and writes a status
// only if the quota is unchanged. Therefore, a count never misses a write that was charged.
package resourcequota

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	quotav1 "k8s.io/apiserver/pkg/quota/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/admission/quota"
	"skiff/server/controllers/reconcile"
)

const (
	// releaseDelay lets one count cover many deletions.
	releaseDelay = 500 * time.Millisecond
	// verifyDelay is for changes that rarely need a count: a new object, which admission has
	// normally charged, and a status that somebody has written.
	verifyDelay = 10 * time.Second
	// discoveryInterval is how often a resource that a quota names, but that is not served, is looked
	// for. Custom resources are noticed earlier, by their definitions.
	discoveryInterval = time.Minute
	// timeout limits how long an aggregated server that hangs can occupy a worker.
	timeout = 30 * time.Second
)

// New returns the controller. Its keys are namespaces.
func New(client kubernetes.Interface, meta metadata.Interface, f informers.Factory, clk clock.PassiveClock) reconcile.Controller {
	m := newMonitors(meta)
	r := &reconciler{client: client, metadata: meta, clock: clk, monitors: m}
	sources := []reconcile.Source{reconcile.Watch(f.ResourceQuotas().Informer(), func(old, new *corev1.ResourceQuota, enqueue func(string)) {
		switch {
		case new == nil:
			enqueue(old.Namespace)
		case old == nil || old.UID != new.UID || !apiequality.Semantic.DeepEqual(old.Spec, new.Spec):
			enqueue(new.Namespace)
		default:
			m.enqueueAfter(new.Namespace, verifyDelay)
		}
	})}
	for name, informer := range map[string]cache.SharedIndexInformer{
		"pods": f.Pods().Informer(), "services": f.Services().Informer(), "persistentvolumeclaims": f.PersistentVolumeClaims().Informer(),
	} {
		sources = append(sources, m.share(corev1.Resource(name), informer))
	}
	return reconcile.Controller{Name: "resourcequota", Reconciler: r, Workers: 4, Sources: sources, Start: m.run}
}

type reconciler struct {
	client   kubernetes.Interface
	metadata metadata.Interface
	clock    clock.PassiveClock
	monitors *monitors
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, namespace string) (reconcile.Result, error) {
	if err := r.monitors.await(ctx); err != nil {
		return reconcile.Result{}, err
	}
	quotas, err := r.client.CoreV1().ResourceQuotas(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return reconcile.Result{}, err
	}
	c := r.newCount(namespace, quotas.Items)
	errs := []error{c.run(ctx)}
	for i := range quotas.Items {
		errs = append(errs, reconcile.IgnoreNotFound(r.update(ctx, &quotas.Items[i], c.used[i])))
	}
	var result reconcile.Result
	if c.unserved {
		result.RequeueAfter = discoveryInterval
	}
	if end := c.meter.Expires; !end.IsZero() {
		r.monitors.enqueueAfter(namespace, max(end.Sub(r.clock.Now()), 0)+releaseDelay)
	}
	return result, errors.Join(errs...)
}

// update writes a quota's status, unless it is correct.
func (r *reconciler) update(ctx context.Context, q *corev1.ResourceQuota, counted corev1.ResourceList) error {
	used := quotav1.Mask(q.Status.Used, quotav1.ResourceNames(q.Spec.Hard))
	maps.Copy(used, counted)
	hasLimits := quotav1.Equals(q.Status.Hard, q.Spec.Hard)
	if hasLimits && quotav1.Equals(q.Status.Used, used) {
		return nil
	}
	q.Status = corev1.ResourceQuotaStatus{Hard: q.Spec.Hard, Used: used}
	_, err := r.client.CoreV1().ResourceQuotas(q.Namespace).UpdateStatus(ctx, q, metav1.UpdateOptions{})
	if hasLimits || !apierrors.IsConflict(err) {
		return err
	}
	// A steady stream of writes spoils every count. It must not keep new limits from taking effect.
	r.writeLimits(ctx, q.Namespace, q.Name)
	return err
}

// limitAttempts is how often writeLimits tries to get in between the writes of admission.
const limitAttempts = 20

// writeLimits copies a quota's limits to its status. If that fails, the retry of the count does it.
// Upstream's role allows neither a get nor a patch.
func (r *reconciler) writeLimits(ctx context.Context, namespace, name string) {
	client := r.client.CoreV1().ResourceQuotas(namespace)
	for range limitAttempts {
		now, err := client.List(ctx, reconcile.Named(name))
		if err != nil || len(now.Items) == 0 {
			return
		}
		q := &now.Items[0]
		q.Status.Hard = q.Spec.Hard
		if _, err := client.UpdateStatus(ctx, q, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
			return
		}
	}
}

// list returns the current objects of a resource in a namespace.
func (r *reconciler) list(ctx context.Context, e *quota.Evaluator, resource schema.GroupVersionResource, namespace string) (runtime.Object, error) {
	list, err := e.List(ctx, r.client, namespace)
	if list == nil && err == nil {
		list, err = r.metadata.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{})
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", e.Resource, err)
	}
	return list, nil
}

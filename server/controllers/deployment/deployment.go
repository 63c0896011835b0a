// Package deployment implements the Deployment controller. It maintains one ReplicaSet per pod
// template and moves replicas from the old ReplicaSets to the new one within the limits of maxSurge
// and maxUnavailable, or after all old pods have terminated (Recreate).
//
// A reconcile reads the state into a rollout, makes the necessary changes, and finally updates the
// Deployment's status if it differs.
package deployment

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllerref"
	"skiff/server/controllers/reconcile/pods"
)

var gvk = appsv1.SchemeGroupVersion.WithKind("Deployment")

// New returns the Deployment controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	deployments, sets, podInformer := f.Deployments(), f.ReplicaSets(), f.Pods().Informer()
	if err := pods.AddIndexers(podInformer); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{
		client: client, events: events, clock: clk,
		deployments: deployments.Lister(), sets: sets.Lister(), pods: podInformer.GetIndexer(),
	}
	orphan := func(rs *appsv1.ReplicaSet, enqueue func(string)) {
		controllerref.EnqueueMatching(deployments.Informer().GetIndexer(), rs, func(d *appsv1.Deployment) *metav1.LabelSelector { return d.Spec.Selector }, enqueue)
	}
	return reconcile.Controller{
		Name: "deployment", Reconciler: r, Workers: 5,
		Sources: []reconcile.Source{
			reconcile.For(deployments.Informer()),
			controllerref.Owns(sets.Informer(), gvk, orphan),
			reconcile.Watch(podInformer, r.podGone),
		},
	}, nil
}

type reconciler struct {
	client      kubernetes.Interface
	events      record.EventRecorder
	clock       clock.PassiveClock
	deployments appslisters.DeploymentLister
	sets        appslisters.ReplicaSetLister
	pods        cache.Indexer
}

// podGone enqueues a Deployment with the Recreate strategy when one of its pods has terminated or
// was deleted, because new pods may start only when all old ones are gone.
func (r *reconciler) podGone(old, new *corev1.Pod, enqueue func(string)) {
	if new != nil && !pods.IsTerminal(new) {
		return
	}
	pod := cmp.Or(new, old)
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil || ref.Kind != "ReplicaSet" {
		return
	}
	rs, err := r.sets.ReplicaSets(pod.Namespace).Get(ref.Name)
	if err != nil {
		return
	}
	key, ok := controllerref.ControllerKey(rs, gvk)
	if !ok {
		return
	}
	ns, name, _ := cache.SplitMetaNamespaceKey(key)
	if d, err := r.deployments.Deployments(ns).Get(name); err == nil && d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType {
		enqueue(key)
	}
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	cached, err := r.deployments.Deployments(ns).Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	ro := &rollout{reconciler: r, d: cached.DeepCopy(), now: metav1.NewTime(r.clock.Now())}
	if apiequality.Semantic.DeepEqual(ro.d.Spec.Selector, &metav1.LabelSelector{}) {
		r.events.Eventf(ro.d, corev1.EventTypeWarning, "SelectingAll", "This deployment is selecting all pods. A non-empty selector is required.")
		ro.d.Status.ObservedGeneration = ro.d.Generation
		return reconcile.Result{}, ro.updateStatus(ctx, cached)
	}
	if ro.all, err = r.claimReplicaSets(ctx, ro.d); err != nil {
		return reconcile.Result{}, err
	}
	ro.findLatest()
	again, err := ro.sync(ctx)
	if werr := ro.updateStatus(ctx, cached); err == nil {
		err = werr
	}
	return reconcile.Result{RequeueAfter: again}, err
}

// claimReplicaSets adopts matching ReplicaSets and returns all that belong to the Deployment.
func (r *reconciler) claimReplicaSets(ctx context.Context, d *appsv1.Deployment) ([]*appsv1.ReplicaSet, error) {
	selector, err := metav1.LabelSelectorAsSelector(d.Spec.Selector)
	if err != nil {
		return nil, fmt.Errorf("deployment %s/%s has invalid label selector: %w", d.Namespace, d.Name, err)
	}
	all, err := r.sets.ReplicaSets(d.Namespace).List(labels.Everything())
	if err != nil {
		return nil, err
	}
	claimer := &controllerref.Manager{
		Owner: d, Kind: gvk, Selector: selector,
		GetLive: func(ctx context.Context) (metav1.Object, error) {
			return r.client.AppsV1().Deployments(d.Namespace).Get(ctx, d.Name, metav1.GetOptions{})
		},
		Patch: func(ctx context.Context, name string, patch []byte) error {
			_, err := r.client.AppsV1().ReplicaSets(d.Namespace).Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
			return err
		},
	}
	return controllerref.Claim(ctx, claimer, all, nil)
}

// rollout is the state of a Deployment and its ReplicaSets during a reconcile.
type rollout struct {
	*reconciler
	d   *appsv1.Deployment
	now metav1.Time
	// all contains the Deployment's ReplicaSets, oldest first.
	all []*appsv1.ReplicaSet
	// latest is the ReplicaSet with the Deployment's current template, nil if there is none. old
	// contains the others.
	latest *appsv1.ReplicaSet
	old    []*appsv1.ReplicaSet
}

// findLatest sets latest to the oldest ReplicaSet with the Deployment's current template.
func (ro *rollout) findLatest() {
	slices.SortFunc(ro.all, older)
	ro.latest, ro.old = nil, nil
	for _, rs := range ro.all {
		if ro.latest == nil && equalIgnoreHash(&rs.Spec.Template, &ro.d.Spec.Template) {
			ro.latest = rs
		} else {
			ro.old = append(ro.old, rs)
		}
	}
}

// sync makes the necessary changes and returns the time until the next check, 0 for none.
func (ro *rollout) sync(ctx context.Context) (time.Duration, error) {
	if ro.d.DeletionTimestamp != nil {
		if err := ro.syncRevision(ctx); err != nil {
			return 0, err
		}
		ro.setStatus()
		return 0, nil
	}
	ro.checkPaused()
	if err := ro.syncRevision(ctx); err != nil {
		return 0, err
	}
	switch {
	case ro.d.Spec.Paused:
		if err := ro.scale(ctx); err != nil {
			return 0, err
		}
		err := ro.cleanup(ctx)
		ro.setStatus()
		return 0, err
	case ro.isScalingEvent():
		err := ro.scale(ctx)
		ro.setStatus()
		return 0, err
	case ro.d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType:
		return ro.recreate(ctx)
	case ro.d.Spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType:
		return ro.rollingUpdate(ctx)
	}
	return 0, fmt.Errorf("unexpected deployment strategy type: %s", ro.d.Spec.Strategy.Type)
}

// updateStatus updates the status and the revision annotation if they changed.
func (ro *rollout) updateStatus(ctx context.Context, cached *appsv1.Deployment) error {
	if apiequality.Semantic.DeepEqual(cached.Status, ro.d.Status) && apiequality.Semantic.DeepEqual(cached.Annotations, ro.d.Annotations) {
		return nil
	}
	_, err := ro.client.AppsV1().Deployments(ro.d.Namespace).UpdateStatus(ctx, ro.d, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

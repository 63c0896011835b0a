// Package statefulset implements the StatefulSet controller, which runs pods with stable names,
// storage and order.
//
// A reconcile reads the state into a plan, makes the changes that the pod management policy
// currently allows, and updates the status if it differs. Since pod names are fixed, a stale cache
// cannot cause duplicate pods.
package statefulset

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllerref"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/history"
	"skiff/server/controllers/reconcile/pods"
)

var (
	gvk    = appsv1.SchemeGroupVersion.WithKind("StatefulSet")
	podGVK = corev1.SchemeGroupVersion.WithKind("Pod")
)

// New returns the StatefulSet controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	sets, podInformer := f.StatefulSets(), f.Pods().Informer()
	claims, revisions := f.PersistentVolumeClaims(), f.ControllerRevisions()
	if err := pods.AddIndexers(podInformer); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{
		client: client, events: events, clock: clk, sets: sets.Lister(), pods: podInformer.GetIndexer(), claims: claims.Lister(),
		history:      history.Client{API: client, Lister: revisions.Lister()},
		limiter:      pods.NewCreationLimiter(podInformer.GetIndexer(), events, clk),
		expectations: expectations.New(podInformer.GetIndexer()), claimExpectations: expectations.New(claims.Informer().GetIndexer()),
	}
	orphan := func(p *corev1.Pod, enqueue func(string)) {
		controllerref.EnqueueMatching(sets.Informer().GetIndexer(), p, func(s *appsv1.StatefulSet) *metav1.LabelSelector { return s.Spec.Selector }, enqueue)
	}
	return reconcile.Controller{
		Name: "statefulset", Reconciler: r, Workers: 5,
		Sources: []reconcile.Source{reconcile.For(sets.Informer()), controllerref.Owns(podInformer, gvk, orphan)},
		Reads:   []cache.SharedIndexInformer{claims.Informer(), revisions.Informer()},
	}, nil
}

type reconciler struct {
	client                          kubernetes.Interface
	events                          record.EventRecorder
	clock                           clock.PassiveClock
	sets                            appslisters.StatefulSetLister
	pods                            cache.Indexer
	claims                          corelisters.PersistentVolumeClaimLister
	history                         history.Client
	limiter                         *pods.CreationLimiter
	expectations, claimExpectations *expectations.Tracker
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	set, err := r.sets.StatefulSets(ns).Get(name)
	if apierrors.IsNotFound(err) {
		r.expectations.Forget(key)
		r.claimExpectations.Forget(key)
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if !r.expectations.Satisfied(key) || !r.claimExpectations.Satisfied(key) {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	own, err := r.claimPods(ctx, set)
	if err != nil {
		return reconcile.Result{}, err
	}
	// Wait until the cache contains all deletions.
	if _, going := expectations.SplitDeleted(r.expectations, key, own); len(going) > 0 {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	return r.sync(ctx, key, set, own)
}

func (r *reconciler) owner(set *appsv1.StatefulSet) history.Owner {
	return history.Owner{
		Object: set, Kind: gvk, Selector: set.Spec.Selector, HashLabel: "controller.kubernetes.io/hash",
		GetLive: func(ctx context.Context) (metav1.Object, error) {
			return r.client.AppsV1().StatefulSets(set.Namespace).Get(ctx, set.Name, metav1.GetOptions{})
		},
	}
}

// claimPods adopts matching pods and returns the StatefulSet's pods. It adopts only pods whose name
// belongs to the StatefulSet.
func (r *reconciler) claimPods(ctx context.Context, set *appsv1.StatefulSet) ([]*corev1.Pod, error) {
	selector, err := metav1.LabelSelectorAsSelector(set.Spec.Selector)
	if err != nil {
		return nil, fmt.Errorf("selector of stateful set %s/%s: %w", set.Namespace, set.Name, err)
	}
	all, err := pods.ControlledOrOrphaned(r.pods, set)
	if err != nil {
		return nil, err
	}
	control := pods.Control{Client: r.client}
	claimer := &controllerref.Manager{
		Owner: set, Kind: gvk, Selector: selector, GetLive: r.owner(set).GetLive,
		Patch: func(ctx context.Context, name string, patch []byte) error {
			return control.Patch(ctx, set.Namespace, name, patch)
		},
	}
	return controllerref.Claim(ctx, claimer, all, func(p *corev1.Pod) bool {
		parent, _ := parentNameAndOrdinal(p.Name)
		return parent == set.Name
	})
}

func (r *reconciler) sync(ctx context.Context, key string, set *appsv1.StatefulSet, own []*corev1.Pod) (reconcile.Result, error) {
	owner := r.owner(set)
	revs, err := r.history.List(ctx, owner)
	if err != nil {
		return reconcile.Result{}, err
	}
	collisions := ptr.Deref(set.Status.CollisionCount, 0)
	update, err := r.history.Ensure(ctx, owner, &set.Spec.Template, revs, &collisions)
	if err != nil {
		return reconcile.Result{}, err
	}
	current := update
	for _, rev := range revs {
		if rev.Name == set.Status.CurrentRevision {
			current = rev
		}
	}
	p := &plan{reconciler: r, key: key, set: set, now: r.clock.Now(), current: current, update: update, collisions: collisions}
	if err := p.arrange(own); err != nil {
		return reconcile.Result{}, err
	}
	if set.DeletionTimestamp == nil {
		err = p.act(ctx)
	}
	status := p.status()
	if werr := r.writeStatus(ctx, set, status); err == nil {
		err = werr
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	live := map[string]bool{current.Name: true, update.Name: true}
	for _, pod := range own {
		live[pod.Labels[appsv1.StatefulSetRevisionLabel]] = true
	}
	if status.ReadyReplicas != status.AvailableReplicas {
		p.wait(pods.UntilAvailable(own, set.Spec.MinReadySeconds, p.now))
	}
	return reconcile.Result{RequeueAfter: p.requeueAfter}, r.history.Truncate(ctx, revs, set.Spec.RevisionHistoryLimit, live)
}

func (r *reconciler) writeStatus(ctx context.Context, set *appsv1.StatefulSet, status appsv1.StatefulSetStatus) error {
	if apiequality.Semantic.DeepEqual(set.Status, status) {
		return nil
	}
	write := *set
	write.Status = status
	_, err := r.client.AppsV1().StatefulSets(set.Namespace).UpdateStatus(ctx, &write, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

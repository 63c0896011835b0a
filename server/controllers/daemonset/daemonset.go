// Package daemonset runs one pod of a DaemonSet on each matching node.
//
// A required node affinity to the node's name pins each pod to its node. The scheduler binds it.
package daemonset

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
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

var gvk = appsv1.SchemeGroupVersion.WithKind("DaemonSet")

// New returns the DaemonSet controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	sets, podInformer, nodes, revisions := f.DaemonSets(), f.Pods().Informer(), f.Nodes(), f.ControllerRevisions()
	if err := pods.AddIndexers(podInformer); err != nil {
		return reconcile.Controller{}, err
	}
	tracker := expectations.New(podInformer.GetIndexer())
	limiter := pods.NewCreationLimiter(podInformer.GetIndexer(), events, clk)
	r := &reconciler{
		client: client, control: pods.Control{Client: client, Events: events, Expectations: tracker, Limiter: limiter}, clock: clk,
		sets: sets.Lister(), nodes: nodes.Lister(), pods: podInformer.GetIndexer(),
		history:      history.Client{API: client, Lister: revisions.Lister()},
		expectations: tracker, limiter: limiter,
	}
	orphan := func(p *corev1.Pod, enqueue func(string)) {
		controllerref.EnqueueMatching(sets.Informer().GetIndexer(), p, func(s *appsv1.DaemonSet) *metav1.LabelSelector { return s.Spec.Selector }, enqueue)
	}
	return reconcile.Controller{
		Name: "daemonset", Reconciler: r, Workers: 2,
		Sources: []reconcile.Source{
			reconcile.For(sets.Informer()), controllerref.Owns(podInformer, gvk, orphan), reconcile.Watch(nodes.Informer(), r.onNode),
		},
		Reads: []cache.SharedIndexInformer{revisions.Informer()},
	}, nil
}

type reconciler struct {
	client       kubernetes.Interface
	control      pods.Control
	clock        clock.PassiveClock
	sets         appslisters.DaemonSetLister
	nodes        corelisters.NodeLister
	pods         cache.Indexer
	history      history.Client
	expectations *expectations.Tracker
	limiter      *pods.CreationLimiter
}

// onNode enqueues the DaemonSets that are affected by an added, deleted or changed node.
func (r *reconciler) onNode(old, new *corev1.Node, enqueue func(string)) {
	if old != nil && new != nil && apiequality.Semantic.DeepEqual(old.Labels, new.Labels) &&
		apiequality.Semantic.DeepEqual(old.Spec.Taints, new.Spec.Taints) {
		return
	}
	all, err := r.sets.List(labels.Everything())
	if err != nil {
		return
	}
	for _, s := range all {
		if old != nil && new != nil && nodeShouldRunDaemonPod(s, old) == nodeShouldRunDaemonPod(s, new) {
			continue
		}
		enqueue(reconcile.Key(s))
	}
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	set, err := r.sets.DaemonSets(ns).Get(name)
	if apierrors.IsNotFound(err) {
		r.expectations.Forget(key)
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if apiequality.Semantic.DeepEqual(set.Spec.Selector, &metav1.LabelSelector{}) {
		r.control.Events.Eventf(set, corev1.EventTypeWarning, "SelectingAll", "This daemon set is selecting all pods. A non-empty selector is required.")
		return reconcile.Result{}, nil
	}
	if !r.expectations.Satisfied(key) {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	own, err := r.claimPods(ctx, set)
	if err != nil {
		return reconcile.Result{}, err
	}
	if _, going := expectations.SplitDeleted(r.expectations, key, own); len(going) > 0 {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	return r.sync(ctx, key, set, own)
}

func (r *reconciler) owner(set *appsv1.DaemonSet) history.Owner {
	return history.Owner{
		Object: set, Kind: gvk, Selector: set.Spec.Selector, HashLabel: appsv1.ControllerRevisionHashLabelKey,
		GetLive: func(ctx context.Context) (metav1.Object, error) {
			return r.client.AppsV1().DaemonSets(set.Namespace).Get(ctx, set.Name, metav1.GetOptions{})
		},
	}
}

func (r *reconciler) claimPods(ctx context.Context, set *appsv1.DaemonSet) ([]*corev1.Pod, error) {
	selector, err := metav1.LabelSelectorAsSelector(set.Spec.Selector)
	if err != nil {
		return nil, fmt.Errorf("selector of daemon set %s/%s: %w", set.Namespace, set.Name, err)
	}
	all, err := pods.ControlledOrOrphaned(r.pods, set)
	if err != nil {
		return nil, err
	}
	claimer := &controllerref.Manager{
		Owner: set, Kind: gvk, Selector: selector, GetLive: r.owner(set).GetLive,
		Patch: func(ctx context.Context, name string, patch []byte) error {
			return r.control.Patch(ctx, set.Namespace, name, patch)
		},
	}
	return controllerref.Claim(ctx, claimer, all, nil)
}

func (r *reconciler) sync(ctx context.Context, key string, set *appsv1.DaemonSet, own []*corev1.Pod) (reconcile.Result, error) {
	nodes, err := r.nodes.List(labels.Everything())
	if err != nil {
		return reconcile.Result{}, err
	}
	slices.SortFunc(nodes, func(a, b *corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	owner := r.owner(set)
	revs, err := r.history.List(ctx, owner)
	if err != nil {
		return reconcile.Result{}, err
	}
	collisions := ptr.Deref(set.Status.CollisionCount, 0)
	rev, err := r.history.Ensure(ctx, owner, &set.Spec.Template, revs, &collisions)
	if err != nil {
		return reconcile.Result{}, err
	}
	d := &syncState{reconciler: r, key: key, set: set, nodes: nodes, hash: rev.Labels[appsv1.ControllerRevisionHashLabelKey], now: r.clock.Now(), byNode: byNode(own)}
	var again time.Duration
	var actErr error
	if set.DeletionTimestamp == nil {
		again, actErr = d.act(ctx)
	}
	status := d.status()
	if collisions != 0 || set.Status.CollisionCount != nil {
		status.CollisionCount = &collisions
	}
	if err := r.writeStatus(ctx, set, status); actErr == nil {
		actErr = err
	}
	if actErr != nil {
		return reconcile.Result{}, actErr
	}
	if status.NumberReady != status.NumberAvailable {
		if next := pods.UntilAvailable(own, set.Spec.MinReadySeconds, d.now); next > 0 && (again == 0 || next < again) {
			again = next
		}
	}
	live := map[string]bool{rev.Name: true}
	for _, old := range revs {
		for _, p := range own {
			if p.Labels[appsv1.ControllerRevisionHashLabelKey] == old.Labels[appsv1.ControllerRevisionHashLabelKey] {
				live[old.Name] = true
			}
		}
	}
	return reconcile.Result{RequeueAfter: again}, r.history.Truncate(ctx, revs, set.Spec.RevisionHistoryLimit, live)
}

func (r *reconciler) writeStatus(ctx context.Context, set *appsv1.DaemonSet, status appsv1.DaemonSetStatus) error {
	if apiequality.Semantic.DeepEqual(set.Status, status) {
		return nil
	}
	write := *set
	write.Status = status
	_, err := r.client.AppsV1().DaemonSets(set.Namespace).UpdateStatus(ctx, &write, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

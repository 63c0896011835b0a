// Package replicaset maintains the desired number of pods for ReplicaSets and
// ReplicationControllers.
//
// Both kinds share one implementation. An adapter converts ReplicationControllers to ReplicaSets.
package replicaset

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllerref"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/pods"
)

const (
	// burst is the maximum number of pods that one reconcile deletes per owner.
	burst = 500
	// maxEnded is the number of terminated pods per owner that are kept for inspection.
	maxEnded = 10
)

// New returns the ReplicaSet controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	k := replicaSets{client: client, informer: f.ReplicaSets().Informer(), lister: f.ReplicaSets().Lister()}
	return newController("replicaset", k, client, f, events, clk)
}

// NewReplicationController returns the controller for ReplicationControllers.
func NewReplicationController(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	k := replicationControllers{client: client, informer: f.ReplicationControllers().Informer(), lister: f.ReplicationControllers().Lister()}
	return newController("replicationcontroller", k, client, f, events, clk)
}

func newController(name string, k adapter, client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	podInformer := f.Pods().Informer()
	if err := pods.AddIndexers(podInformer); err != nil {
		return reconcile.Controller{}, err
	}
	tracker := expectations.New(podInformer.GetIndexer())
	limiter := pods.NewCreationLimiter(podInformer.GetIndexer(), events, clk)
	r := &reconciler{
		adapter: k, control: pods.Control{Client: client, Events: events, Expectations: tracker, Limiter: limiter}, clock: clk,
		pods: podInformer.GetIndexer(), expectations: tracker, limiter: limiter,
	}
	return reconcile.Controller{
		Name: name, Reconciler: r, Workers: 5,
		Sources: []reconcile.Source{
			reconcile.For(k.source()),
			controllerref.Owns(podInformer, k.gvk(), k.enqueueAdopters),
		},
	}, nil
}

type reconciler struct {
	adapter      adapter
	control      pods.Control
	pods         cache.Indexer
	expectations *expectations.Tracker
	limiter      *pods.CreationLimiter
	clock        clock.PassiveClock
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	rs, err := r.adapter.get(ns, name)
	if apierrors.IsNotFound(err) {
		r.expectations.Forget(key)
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if !r.expectations.Satisfied(key) {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	active, terminating, ended, err := r.claimPods(ctx, key, rs)
	if err != nil {
		return reconcile.Result{}, err
	}
	var again time.Duration
	var manageErr error
	if rs.DeletionTimestamp == nil {
		var held int
		held, again, manageErr = r.deleteEnded(ctx, key, rs, ended)
		manageErr = cmp.Or(r.manage(ctx, key, rs, active, held), manageErr)
	}
	now := r.clock.Now()
	status := newStatus(rs, active, terminating, manageErr, now)
	if err := r.writeStatus(ctx, rs, status); err != nil {
		return reconcile.Result{}, err
	}
	if manageErr != nil {
		return reconcile.Result{}, manageErr
	}
	if status.ReadyReplicas != status.AvailableReplicas {
		if next := pods.UntilAvailable(active, rs.Spec.MinReadySeconds, now); next > 0 && (again == 0 || next < again) {
			again = next
		}
	}
	return reconcile.Result{RequeueAfter: again}, nil
}

// claimPods adopts matching pods and returns the owner's active, terminating and terminated pods.
func (r *reconciler) claimPods(ctx context.Context, key string, rs *appsv1.ReplicaSet) (active, terminating, ended []*corev1.Pod, err error) {
	selector, err := metav1.LabelSelectorAsSelector(rs.Spec.Selector)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("selector of %s: %w", key, err)
	}
	all, err := pods.ControlledOrOrphaned(r.pods, rs)
	if err != nil {
		return nil, nil, nil, err
	}
	there, going := expectations.SplitDeleted(r.expectations, key, all)
	for _, p := range append(going, pods.Filter(there, pods.IsTerminating)...) {
		if metav1.IsControlledBy(p, rs) && selector.Matches(labels.Set(p.Labels)) {
			terminating = append(terminating, p)
		}
	}
	claimer := &controllerref.Manager{
		Owner: rs, Kind: r.adapter.gvk(), Selector: selector,
		GetLive: func(ctx context.Context) (metav1.Object, error) { return r.adapter.getLive(ctx, rs.Namespace, rs.Name) },
		Patch: func(ctx context.Context, name string, patch []byte) error {
			return r.control.Patch(ctx, rs.Namespace, name, patch)
		},
	}
	ended = pods.Filter(there, func(p *corev1.Pod) bool {
		return pods.IsTerminal(p) && p.DeletionTimestamp == nil && metav1.IsControlledBy(p, rs)
	})
	active, err = controllerref.Claim(ctx, claimer, pods.Filter(there, pods.IsActive), nil)
	return active, terminating, ended, err
}

// deleteEnded deletes terminated pods. It keeps the newest maxEnded of those that ran for a while.
// Pods that terminated soon after their start are deleted when their backoff ends. Until then, they
// are held, which means that no replacements are created.
func (r *reconciler) deleteEnded(ctx context.Context, key string, rs *appsv1.ReplicaSet, ended []*corev1.Pod) (held int, again time.Duration, err error) {
	soon := pods.Filter(ended, pods.EndedSoon)
	if len(soon) > 0 {
		again = r.limiter.Backoff(rs, "")
	}
	var old []*corev1.Pod
	if again > 0 {
		held = len(soon)
	} else {
		old = soon
	}
	if n := len(ended) - len(soon) - maxEnded; n > 0 {
		rest := pods.Filter(ended, func(p *corev1.Pod) bool { return !pods.EndedSoon(p) })
		slices.SortFunc(rest, func(a, b *corev1.Pod) int { return pods.EndTime(a).Compare(pods.EndTime(b)) })
		old = append(old, rest[:n]...)
	}
	return held, again, r.delete(ctx, key, rs, old)
}

func (r *reconciler) delete(ctx context.Context, key string, rs *appsv1.ReplicaSet, list []*corev1.Pod) error {
	owner := r.adapter.object(rs)
	return pods.ForEach(list[:min(len(list), burst)], func(p *corev1.Pod) error {
		_, err := r.control.Delete(ctx, key, p, owner)
		return err
	})
}

// manage creates missing pods or deletes surplus ones. It does not replace held pods.
func (r *reconciler) manage(ctx context.Context, key string, rs *appsv1.ReplicaSet, active []*corev1.Pod, held int) error {
	diff := len(active) - int(*rs.Spec.Replicas)
	if diff < 0 {
		missing := -diff - held
		if missing <= 0 {
			return nil
		}
		owner := r.adapter.object(rs)
		room, err := r.limiter.Allowed(rs, owner, missing, pods.Weight(&rs.Spec.Template), pods.MaxIdle)
		if err != nil {
			return err
		}
		ref := metav1.NewControllerRef(rs, r.adapter.gvk())
		_, err = pods.SlowStartBatch(room, func(int) error {
			_, err := r.control.Create(ctx, key, pods.FromTemplate(&rs.Spec.Template, rs, ref), owner, rs.Spec.Selector)
			return err
		})
		return err
	}
	if diff == 0 {
		return nil
	}
	victims := active
	if diff < len(active) {
		rank, err := r.ranks(rs)
		if err != nil {
			return err
		}
		victims = append([]*corev1.Pod(nil), active...)
		pods.SortForDeletion(victims, rank, r.clock.Now())
	}
	return r.delete(ctx, key, rs, victims[:diff])
}

// ranks returns a function for the number of active pods on a pod's node, counting all ReplicaSets
// with the same controller. This keeps a Deployment's pods spread when it is scaled down.
func (r *reconciler) ranks(rs *appsv1.ReplicaSet) (func(*corev1.Pod) int, error) {
	related, err := r.adapter.siblings(rs)
	if err != nil {
		return nil, err
	}
	nodes := map[string]int{}
	for _, s := range related {
		own, err := pods.ControlledBy(r.pods, s)
		if err != nil {
			return nil, err
		}
		for _, p := range own {
			if pods.IsActive(p) {
				nodes[p.Spec.NodeName]++
			}
		}
	}
	return func(p *corev1.Pod) int { return nodes[p.Spec.NodeName] }, nil
}

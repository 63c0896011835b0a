// Package tainteviction deletes pods that do not tolerate a NoExecute taint of their node, either
// immediately or when their toleration period ends.
//
// Unlike upstream, it keeps ready pods on a node that is NotReady. Such a node has lost its container runtime or its
// network configuration, which running pods do not need. On any other, the node lifecycle controller marks them as not ready.
package tainteviction

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/seconds"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// New returns the controller. Its keys are those of pods.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	pod, node := f.Pods(), f.Nodes()
	if err := pods.AddIndexers(pod.Informer()); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{client: client, events: events, clock: clk, started: clk.Now(), pods: pod.Informer().GetIndexer(), nodes: node.Lister()}
	return reconcile.Controller{
		Name: "taint-eviction", Reconciler: r, Workers: 8,
		Sources: []reconcile.Source{
			reconcile.Watch(node.Informer(), r.onNode),
			reconcile.Watch(pod.Informer(), r.onPod),
		},
	}, nil
}

type reconciler struct {
	client kubernetes.Interface
	events record.EventRecorder
	clock  clock.PassiveClock
	// started is when this server began to watch the nodes.
	started time.Time
	pods    cache.Indexer
	nodes   corelisters.NodeLister
}

func noExecuteTaints(n *corev1.Node) []corev1.Taint {
	var out []corev1.Taint
	for _, t := range n.Spec.Taints {
		if t.Effect == corev1.TaintEffectNoExecute {
			out = append(out, t)
		}
	}
	return out
}

func (r *reconciler) onNode(old, new *corev1.Node, enqueue func(string)) {
	if new == nil {
		return
	}
	was := []corev1.Taint(nil)
	if old != nil {
		was = noExecuteTaints(old)
	}
	if apiequality.Semantic.DeepEqual(was, noExecuteTaints(new)) {
		return
	}
	on, err := pods.OnNode(r.pods, new.Name)
	if err != nil {
		return
	}
	for _, p := range on {
		enqueue(reconcile.Key(p))
	}
}

func (r *reconciler) onPod(old, new *corev1.Pod, enqueue func(string)) {
	if new == nil || new.Spec.NodeName == "" {
		return
	}
	if old != nil && old.Spec.NodeName != "" && len(old.Spec.Tolerations) == len(new.Spec.Tolerations) && pods.IsReady(old) == pods.IsReady(new) {
		return
	}
	if n, err := r.nodes.Get(new.Spec.NodeName); err == nil && len(noExecuteTaints(n)) > 0 {
		enqueue(reconcile.Key(new))
	}
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	obj, ok, err := r.pods.GetByKey(key)
	if err != nil || !ok {
		return reconcile.Result{}, err
	}
	p := obj.(*corev1.Pod)
	if p.DeletionTimestamp != nil || p.Spec.NodeName == "" || pods.IsTerminal(p) && pods.MustFail(p) {
		return reconcile.Result{}, nil
	}
	node, err := r.nodes.Get(p.Spec.NodeName)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	at, evict := r.evictionTime(p, noExecuteTaints(node))
	if !evict {
		return reconcile.Result{}, nil
	}
	if left := at.Sub(r.clock.Now()); left > 0 {
		return reconcile.Result{RequeueAfter: left}, nil
	}
	r.events.Eventf(p, corev1.EventTypeNormal, "TaintManagerEviction", "Marking for deletion Pod %s/%s", p.Namespace, p.Name)
	return reconcile.Result{}, pods.Evict(ctx, r.client, p, "DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint", r.clock.Now())
}

// evictionTime returns the time when the pod must be evicted. It returns false if the pod tolerates
// the taints indefinitely. Each toleration period starts when the taint was added, or when the pod stopped being ready on a
// node that is not.
func (r *reconciler) evictionTime(p *corev1.Pod, taints []corev1.Taint) (time.Time, bool) {
	var first time.Time
	found := false
	for i := range taints {
		t := &taints[i]
		since := r.clock.Now()
		if t.TimeAdded != nil {
			since = t.TimeAdded.Time
		}
		// The whole cluster may have been switched off, one box after the other. They need time to boot.
		if t.Key == corev1.TaintNodeNotReady || t.Key == corev1.TaintNodeUnreachable {
			since = slices.MaxFunc([]time.Time{since, r.started}, time.Time.Compare)
		}
		if ready := pods.Condition(p, corev1.PodReady); t.Key == corev1.TaintNodeNotReady && ready != nil {
			if ready.Status == corev1.ConditionTrue {
				continue
			}
			since = slices.MaxFunc([]time.Time{since, ready.LastTransitionTime.Time}, time.Time.Compare)
		}
		at, forever, tolerated := since, false, false
		var shortest *int64
		for j := range p.Spec.Tolerations {
			tol := &p.Spec.Tolerations[j]
			if !tol.ToleratesTaint(klog.Background(), t, true) {
				continue
			}
			tolerated = true
			if tol.TolerationSeconds == nil {
				continue
			}
			if shortest == nil || *tol.TolerationSeconds < *shortest {
				shortest = tol.TolerationSeconds
			}
		}
		switch {
		case !tolerated:
			return time.Time{}, true
		case shortest == nil:
			forever = true
		default:
			at = since.Add(seconds.Duration(max(*shortest, 0)))
		}
		if !forever && (!found || at.Before(first)) {
			first, found = at, true
		}
	}
	return first, found
}

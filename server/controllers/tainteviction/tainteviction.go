// Package tainteviction deletes pods that do not tolerate a NoExecute taint of their node, either
// immediately or when their toleration period ends.
//
// Unlike upstream, it keeps ready pods on a node that is NotReady. Such a node has lost its container runtime or its
// network configuration, which running pods do not need. On any other, the node lifecycle controller marks them as not ready.
package tainteviction

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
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
	r := &reconciler{client: client, events: events, clock: clk, started: clk.Now(), pods: pod.Informer().GetIndexer(), nodes: node.Lister(), seen: map[nodeTaint]time.Time{}}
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

	mu sync.Mutex
	// seen has when this server first saw each taint, because kubectl does not set timeAdded. After an
	// election, the periods for such a taint begin again, as all do upstream.
	seen map[nodeTaint]time.Time
}

type nodeTaint struct{ node, key, value string }

// noExecuteTaints accepts nil.
func noExecuteTaints(n *corev1.Node) (out []corev1.Taint) {
	if n == nil {
		return nil
	}
	for _, t := range n.Spec.Taints {
		if t.Effect == corev1.TaintEffectNoExecute {
			out = append(out, t)
		}
	}
	return out
}

func (r *reconciler) onNode(old, new *corev1.Node, enqueue func(string)) {
	name, taints := cmp.Or(new, old).Name, noExecuteTaints(new)
	if apiequality.Semantic.DeepEqual(noExecuteTaints(old), taints) {
		return
	}
	r.see(name, taints)
	on, err := pods.OnNode(r.pods, name)
	if err != nil {
		return
	}
	for _, p := range on {
		enqueue(reconcile.Key(p))
	}
}

// see records the taints that a node has now.
func (r *reconciler) see(node string, taints []corev1.Taint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := map[nodeTaint]time.Time{}
	for _, t := range taints {
		key := nodeTaint{node, t.Key, t.Value}
		current[key] = cmp.Or(r.seen[key], r.clock.Now())
	}
	maps.DeleteFunc(r.seen, func(key nodeTaint, _ time.Time) bool { return key.node == node })
	maps.Copy(r.seen, current)
}

func (r *reconciler) onPod(old, new *corev1.Pod, enqueue func(string)) {
	if new == nil || new.Spec.NodeName == "" {
		return
	}
	if n, err := r.nodes.Get(new.Spec.NodeName); err != nil || len(noExecuteTaints(n)) == 0 {
		return
	}
	if old == nil || old.Spec.NodeName == "" || pods.IsReady(old) != pods.IsReady(new) || !apiequality.Semantic.DeepEqual(old.Spec.Tolerations, new.Spec.Tolerations) {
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
// the taints indefinitely. As upstream, only the first toleration that matches a taint counts.
func (r *reconciler) evictionTime(p *corev1.Pod, taints []corev1.Taint) (first time.Time, found bool) {
	for _, t := range taints {
		if t.Key == corev1.TaintNodeNotReady && pods.IsReady(p) {
			continue
		}
		i := slices.IndexFunc(p.Spec.Tolerations, func(tol corev1.Toleration) bool { return tol.ToleratesTaint(klog.Background(), &t, true) })
		if i < 0 {
			return time.Time{}, true
		}
		if period := p.Spec.Tolerations[i].TolerationSeconds; period != nil {
			if at := r.toleratesSince(p, t).Add(seconds.Duration(max(*period, 0))); !found || at.Before(first) {
				first, found = at, true
			}
		}
	}
	return first, found
}

// toleratesSince returns the start of a toleration period: when the taint was added, or when the pod came to the node,
// or when it stopped being ready on a node that is not, whichever was last.
func (r *reconciler) toleratesSince(p *corev1.Pod, t corev1.Taint) time.Time {
	times := []time.Time{r.addedAt(p.Spec.NodeName, t), p.CreationTimestamp.Time}
	if scheduled := pods.Condition(p, corev1.PodScheduled); scheduled != nil {
		times = append(times, scheduled.LastTransitionTime.Time)
	}
	// The whole cluster may have been switched off, one box after the other. They need time to boot.
	if t.Key == corev1.TaintNodeNotReady || t.Key == corev1.TaintNodeUnreachable {
		times = append(times, r.started)
	}
	if ready := pods.Condition(p, corev1.PodReady); t.Key == corev1.TaintNodeNotReady && ready != nil {
		times = append(times, ready.LastTransitionTime.Time)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// addedAt returns when a node got a taint, as far as that is known.
func (r *reconciler) addedAt(node string, t corev1.Taint) time.Time {
	if t.TimeAdded != nil {
		return t.TimeAdded.Time
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, ok := r.seen[nodeTaint{node, t.Key, t.Value}]; ok {
		return at
	}
	return r.clock.Now() // onNode is about to see it
}

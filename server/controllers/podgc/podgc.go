// Package podgc deletes pods that no other component deletes: pods on deleted nodes, terminating
// pods that were never bound, terminating pods on nodes that are out of service, and the oldest
// terminated pods above a limit.
package podgc

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// Keys are node names with the prefix nodeKey, pod keys, or terminatedKey.
const (
	nodeKey       = "node!"
	terminatedKey = "terminated"
	// quarantine is the time for which a node must be missing before its pods are deleted. The node
	// may register again, or the node cache may be behind the pod cache.
	quarantine = 40 * time.Second
)

// New returns the controller. threshold is the number of terminated pods to keep, 0 for no limit.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock, threshold int) (reconcile.Controller, error) {
	pod, node := f.Pods(), f.Nodes()
	if err := pods.AddIndexers(pod.Informer()); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{client: client, clock: clk, threshold: threshold, pods: pod.Informer().GetIndexer(), nodes: node.Lister(), missing: map[string]time.Time{}}
	return reconcile.Controller{
		Name: "pod-gc", Reconciler: r,
		Sources: []reconcile.Source{
			reconcile.Watch(node.Informer(), func(old, new *corev1.Node, enqueue func(string)) {
				switch {
				case new == nil:
					enqueue(nodeKey + old.Name)
				case old == nil, outOfService(new) && !outOfService(old):
					// A new node also ends its quarantine, which starts if its pods were seen
					// first.
					enqueue(nodeKey + new.Name)
				}
			}),
			reconcile.Watch(pod.Informer(), r.onPod),
		},
	}, nil
}

type reconciler struct {
	client    kubernetes.Interface
	clock     clock.PassiveClock
	threshold int
	pods      cache.Indexer
	nodes     corelisters.NodeLister
	missing   map[string]time.Time
}

func (r *reconciler) onPod(old, new *corev1.Pod, enqueue func(string)) {
	if new == nil {
		return
	}
	if new.DeletionTimestamp != nil && new.Spec.NodeName == "" {
		enqueue(reconcile.Key(new))
	}
	if pods.IsTerminal(new) && (old == nil || !pods.IsTerminal(old)) && r.threshold > 0 {
		enqueue(terminatedKey)
	}
	if new.Spec.NodeName == "" || old != nil && old.Spec.NodeName != "" && (old.DeletionTimestamp != nil) == (new.DeletionTimestamp != nil) {
		return
	}
	if n, err := r.nodes.Get(new.Spec.NodeName); apierrors.IsNotFound(err) || err == nil && outOfService(n) {
		enqueue(nodeKey + new.Spec.NodeName)
	}
}

func outOfService(n *corev1.Node) bool {
	return !nodeutil.IsReady(n) && slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	switch {
	case key == terminatedKey:
		return reconcile.Result{}, r.gcTerminated(ctx)
	case len(key) > len(nodeKey) && key[:len(nodeKey)] == nodeKey:
		return r.gcNode(ctx, key[len(nodeKey):])
	}
	obj, ok, err := r.pods.GetByKey(key)
	if err != nil || !ok {
		return reconcile.Result{}, err
	}
	if p := obj.(*corev1.Pod); p.DeletionTimestamp != nil && p.Spec.NodeName == "" {
		return reconcile.Result{}, r.markFailedAndDelete(ctx, p, nil)
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) gcNode(ctx context.Context, name string) (reconcile.Result, error) {
	on, err := pods.OnNode(r.pods, name)
	if err != nil {
		return reconcile.Result{}, err
	}
	n, err := r.nodes.Get(name)
	if err == nil {
		delete(r.missing, name)
		if !outOfService(n) {
			return reconcile.Result{}, nil
		}
		return reconcile.Result{}, pods.ForEach(pods.Filter(on, pods.IsTerminating), func(p *corev1.Pod) error { return r.markFailedAndDelete(ctx, p, nil) })
	}
	if !apierrors.IsNotFound(err) {
		return reconcile.Result{}, err
	}
	if len(on) == 0 {
		delete(r.missing, name)
		return reconcile.Result{}, nil
	}
	since, ok := r.missing[name]
	if !ok {
		since = r.clock.Now()
		r.missing[name] = since
	}
	if left := since.Add(quarantine).Sub(r.clock.Now()); left > 0 {
		return reconcile.Result{RequeueAfter: left}, nil
	}
	if _, err := r.client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		return reconcile.Result{RequeueAfter: quarantine}, err // the node exists, the cache is stale
	}
	err = pods.ForEach(on, func(p *corev1.Pod) error {
		lost := &corev1.PodCondition{
			Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
			Reason: "DeletionByPodGC", Message: "PodGC: node no longer exists", LastTransitionTime: metav1.NewTime(r.clock.Now()),
		}
		if pods.MustFail(p) {
			return r.markFailed(ctx, p, lost)
		}
		return r.markFailedAndDelete(ctx, p, lost)
	})
	return reconcile.Result{}, err
}

// gcTerminated deletes terminated pods above the threshold from the namespaces with the most of
// them. In each namespace, it deletes evicted pods first, then the oldest.
func (r *reconciler) gcTerminated(ctx context.Context) error {
	ended, total := map[string][]*corev1.Pod{}, 0
	err := cache.ListAll(r.pods, labels.Everything(), func(obj any) {
		if p := obj.(*corev1.Pod); pods.IsTerminal(p) && p.DeletionTimestamp == nil {
			ended[p.Namespace] = append(ended[p.Namespace], p)
			total++
		}
	})
	if err != nil || total <= r.threshold {
		return err
	}
	var surplus []*corev1.Pod
	for ns, n := range shares(ended, total-r.threshold) {
		slices.SortFunc(ended[ns], oldestFirst)
		surplus = append(surplus, ended[ns][:n]...)
	}
	return pods.ForEach(surplus, func(p *corev1.Pod) error { return r.markFailedAndDelete(ctx, p, nil) })
}

// shares returns the number of pods to delete in each namespace. It reduces the largest namespaces
// to an equal number of pods.
func shares(ended map[string][]*corev1.Pod, surplus int) map[string]int {
	out := map[string]int{}
	for range surplus {
		largest, most := "", 0
		for ns, list := range ended {
			if n := len(list) - out[ns]; n > most || n == most && ns < largest {
				largest, most = ns, n
			}
		}
		out[largest]++
	}
	return out
}

func oldestFirst(a, b *corev1.Pod) int {
	ea, eb := a.Status.Reason == "Evicted", b.Status.Reason == "Evicted"
	if ea != eb {
		if ea {
			return -1
		}
		return 1
	}
	return cmp.Or(a.CreationTimestamp.Time.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
}

// markFailed sets the pod's phase to Failed unless it has terminated.
func (r *reconciler) markFailed(ctx context.Context, p *corev1.Pod, c *corev1.PodCondition) error {
	if pods.IsTerminal(p) {
		return nil
	}
	status := map[string]any{"phase": corev1.PodFailed}
	if c != nil {
		status["conditions"] = []corev1.PodCondition{*c}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": p.UID}, "status": status})
	if err != nil {
		return err
	}
	_, err = r.client.CoreV1().Pods(p.Namespace).Patch(ctx, p.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("mark pod %s/%s as failed: %w", p.Namespace, p.Name, err)
	}
	return nil
}

// markFailedAndDelete sets the pod's phase to Failed unless it has terminated, and deletes it
// without a grace period.
func (r *reconciler) markFailedAndDelete(ctx context.Context, p *corev1.Pod, c *corev1.PodCondition) error {
	if err := r.markFailed(ctx, p, c); err != nil {
		return err
	}
	opts := metav1.NewDeleteOptions(0)
	opts.Preconditions = &metav1.Preconditions{UID: &p.UID}
	err := r.client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, *opts)
	return reconcile.IgnoreGone(err)
}

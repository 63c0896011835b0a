// Package nodelifecycle detects nodes that stopped reporting and sets their conditions to Unknown.
// It also maintains the taints that correspond to node conditions.
//
// A node's heartbeat is the latest update of its lease in kube-node-lease or of its status. The
// controller measures the time since it saw the update with its own clock, because the nodes'
// clocks may be wrong. Each node has a timer for the end of its grace period, which each heartbeat
// postpones.
package nodelifecycle

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	nodehelpers "k8s.io/component-helpers/node/util"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/handover"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// Config configures the grace periods. Zero means upstream's default.
type Config struct {
	// NodeMonitorGracePeriod applies to nodes that have reported before. The default is 40 s.
	NodeMonitorGracePeriod time.Duration
	// NodeStartupGracePeriod applies to nodes that have never reported. The default is 60 s.
	NodeStartupGracePeriod time.Duration
}

// New returns the controller. Its keys are node names.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock, cfg Config) (reconcile.Controller, error) {
	cfg.NodeMonitorGracePeriod = cmp.Or(cfg.NodeMonitorGracePeriod, 40*time.Second)
	cfg.NodeStartupGracePeriod = cmp.Or(cfg.NodeStartupGracePeriod, time.Minute)
	node, pod, lease := f.Nodes(), f.Pods(), f.Leases()
	if err := pods.AddIndexers(pod.Informer()); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{
		Config: cfg, client: client, events: events, clock: clk, nodes: node.Lister(),
		pods: pod.Informer().GetIndexer(), heartbeats: map[string]heartbeat{},
	}
	return reconcile.Controller{
		Name: "node-lifecycle", Reconciler: r, Workers: 2,
		Sources: []reconcile.Source{
			reconcile.Watch(node.Informer(), r.onNode),
			reconcile.Watch(lease.Informer(), r.onLease),
			reconcile.Watch(pod.Informer(), r.onPod),
		},
	}, nil
}

type reconciler struct {
	Config
	client kubernetes.Interface
	events record.EventRecorder
	clock  clock.PassiveClock
	nodes  corelisters.NodeLister
	pods   cache.Indexer

	mu         sync.Mutex
	heartbeats map[string]heartbeat
}

// heartbeat records when a node last reported, and the timestamps in its status and lease.
type heartbeat struct {
	at     time.Time
	status metav1.Time
	lease  metav1.MicroTime
}

// onLease records a lease renewal. It enqueues the node only on its first heartbeat, to keep
// renewals cheap.
func (r *reconciler) onLease(_, new *coordinationv1.Lease, enqueue func(string)) {
	if new == nil || new.Namespace != corev1.NamespaceNodeLease || new.Spec.RenewTime == nil {
		return
	}
	r.mu.Lock()
	h, known := r.heartbeats[new.Name]
	if h.lease.Before(new.Spec.RenewTime) {
		h.at, h.lease = r.clock.Now(), *new.Spec.RenewTime
		r.heartbeats[new.Name] = h
	}
	r.mu.Unlock()
	if !known {
		enqueue(new.Name)
	}
}

func (r *reconciler) onNode(old, new *corev1.Node, enqueue func(string)) {
	if (old != nil && nodeutil.IsReady(old)) != (new != nil && nodeutil.IsReady(new)) {
		r.enqueueNotReady(enqueue)
	}
	if new == nil {
		r.mu.Lock()
		delete(r.heartbeats, old.Name)
		r.mu.Unlock()
		r.event(old, "RemovingNode", "Removing Node "+old.Name+" from Controller")
		return
	}
	if old == nil {
		r.event(new, "RegisteredNode", "Registered Node "+new.Name+" in Controller")
	}
	c := nodeutil.ReadyCondition(new)
	r.mu.Lock()
	h, known := r.heartbeats[new.Name]
	if c != nil && c.Status != corev1.ConditionUnknown && (!known || !h.status.Equal(&c.LastHeartbeatTime)) {
		h.at, h.status = r.clock.Now(), c.LastHeartbeatTime
		r.heartbeats[new.Name] = h
	}
	r.mu.Unlock()
	if old == nil || !isUnchanged(old, new) {
		enqueue(new.Name)
	}
}

func isUnchanged(a, b *corev1.Node) bool {
	if nodeutil.ReportsPods(a) != nodeutil.ReportsPods(b) || handover.IsHeld(a) != handover.IsHeld(b) {
		return false
	}
	if a.Spec.Unschedulable != b.Spec.Unschedulable || !apiequality.Semantic.DeepEqual(a.Spec.Taints, b.Spec.Taints) || len(a.Status.Conditions) != len(b.Status.Conditions) {
		return false
	}
	for i := range a.Status.Conditions {
		if a.Status.Conditions[i].Type != b.Status.Conditions[i].Type || a.Status.Conditions[i].Status != b.Status.Conditions[i].Status {
			return false
		}
	}
	for _, l := range stableLabels {
		if a.Labels[l[0]] != b.Labels[l[0]] || a.Labels[l[1]] != b.Labels[l[1]] {
			return false
		}
	}
	return true
}

// onPod enqueues the node of a ready pod if the node has stopped reporting. A kubelet that runs would undo the mark at once, for
// example during a shutdown, and the two would take turns.
func (r *reconciler) onPod(_, new *corev1.Pod, enqueue func(string)) {
	if new == nil || new.Spec.NodeName == "" || !pods.IsReady(new) {
		return
	}
	if n, err := r.nodes.Get(new.Spec.NodeName); err == nil {
		if c := nodeutil.ReadyCondition(n); c != nil && c.Status == corev1.ConditionUnknown {
			enqueue(n.Name)
		}
	}
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	node, err := r.nodes.Get(key)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	again, node, err := r.checkHealth(ctx, node.DeepCopy())
	if err != nil {
		return reconcile.Result{}, err
	}
	if node, err = r.checkLabels(ctx, node); err != nil {
		return reconcile.Result{}, err
	}
	if err := r.checkTaints(ctx, node); err != nil {
		return reconcile.Result{}, err
	}
	if nodeutil.ReadyCondition(node) != nil && !nodeutil.ReportsPods(node) {
		if err := r.markPodsNotReady(ctx, node.Name); err != nil {
			return reconcile.Result{}, err
		}
	}
	return reconcile.Result{RequeueAfter: again}, nil
}

// gracePeriodLeft returns the time until the node's grace period ends. It is negative if the node
// is overdue.
func (r *reconciler) gracePeriodLeft(n *corev1.Node) time.Duration {
	c := nodeutil.ReadyCondition(n)
	r.mu.Lock()
	defer r.mu.Unlock()
	h, ok := r.heartbeats[n.Name]
	switch {
	case c == nil && h.at.IsZero():
		return n.CreationTimestamp.Add(r.NodeStartupGracePeriod).Sub(r.clock.Now())
	case !ok || h.at.IsZero():
		// No heartbeat since this process started, so the grace period starts now.
		h.at = r.clock.Now()
		r.heartbeats[n.Name] = h
	}
	return h.at.Add(r.NodeMonitorGracePeriod).Sub(r.clock.Now())
}

// heartbeatConditions become Unknown when a node stops reporting.
var heartbeatConditions = []corev1.NodeConditionType{corev1.NodeReady, corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure}

// checkHealth sets the conditions of an overdue node to Unknown. It returns the time until the next
// check.
func (r *reconciler) checkHealth(ctx context.Context, n *corev1.Node) (time.Duration, *corev1.Node, error) {
	left := r.gracePeriodLeft(n)
	if left >= 0 {
		return left + 50*time.Millisecond, n, nil
	}
	now := metav1.NewTime(r.clock.Now())
	changed := false
	for _, t := range heartbeatConditions {
		_, c := nodehelpers.GetNodeCondition(&n.Status, t)
		switch {
		case c == nil:
			n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{
				Type: t, Status: corev1.ConditionUnknown, Reason: "NodeStatusNeverUpdated", Message: "Kubelet never posted node status.",
				LastHeartbeatTime: n.CreationTimestamp, LastTransitionTime: now,
			})
			changed = true
		case c.Status != corev1.ConditionUnknown:
			c.Status, c.Reason, c.Message, c.LastTransitionTime = corev1.ConditionUnknown, "NodeStatusUnknown", "Kubelet stopped posting node status.", now
			changed = true
		}
	}
	if !changed {
		return 0, n, nil // the next heartbeat enqueues the node
	}
	// The lease cache may be stale, so check the current lease.
	lease, err := r.client.CoordinationV1().Leases(corev1.NamespaceNodeLease).Get(ctx, n.Name, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return 0, nil, err
	}
	if err == nil && r.renewed(lease) {
		fresh, err := r.nodes.Get(n.Name)
		return r.NodeMonitorGracePeriod, fresh, err
	}
	out, err := r.client.CoreV1().Nodes().UpdateStatus(ctx, n, metav1.UpdateOptions{})
	if err != nil {
		return 0, nil, err
	}
	r.events.Eventf(reference(n), corev1.EventTypeNormal, "NodeNotReady", "Node %s status is now: NodeNotReady", n.Name)
	return 0, out, nil
}

func (r *reconciler) renewed(lease *coordinationv1.Lease) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.heartbeats[lease.Name]
	if lease.Spec.RenewTime == nil || !h.lease.Before(lease.Spec.RenewTime) {
		return false
	}
	h.at, h.lease = r.clock.Now(), *lease.Spec.RenewTime
	r.heartbeats[lease.Name] = h
	return true
}

// event records the registration or removal of a node.
func (r *reconciler) event(n *corev1.Node, reason, text string) {
	r.events.Eventf(reference(n), corev1.EventTypeNormal, reason, "Node %s event: %s", n.Name, text)
}

// reference returns the node reference that kubectl describe looks for in events.
func reference(n *corev1.Node) *corev1.ObjectReference {
	return &corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: n.Name, UID: n.UID}
}

// markPodsNotReady sets the pods of an unready node to not ready, which removes them from services.
func (r *reconciler) markPodsNotReady(ctx context.Context, node string) error {
	on, err := pods.OnNode(r.pods, node)
	if err != nil {
		return err
	}
	return pods.ForEach(pods.Filter(on, pods.IsReady), func(p *corev1.Pod) error {
		update := p.DeepCopy()
		c := pods.Condition(update, corev1.PodReady)
		c.Status, c.LastTransitionTime = corev1.ConditionFalse, metav1.NewTime(r.clock.Now())
		_, err := r.client.CoreV1().Pods(p.Namespace).UpdateStatus(ctx, update, metav1.UpdateOptions{})
		if err == nil {
			r.events.Event(p, corev1.EventTypeWarning, "NodeNotReady", "Node is not ready")
		}
		return reconcile.IgnoreNotFound(err)
	})
}

// stableLabels contains pairs of a deprecated label and its replacement. The replacement gets the
// value of the deprecated label.
var stableLabels = [][2]string{
	{corev1.LabelFailureDomainBetaZone, corev1.LabelTopologyZone},
	{corev1.LabelFailureDomainBetaRegion, corev1.LabelTopologyRegion},
}

// checkLabels synchronizes deprecated labels with their replacements. It adds missing replacements
// only for the platform labels.
func (r *reconciler) checkLabels(ctx context.Context, n *corev1.Node) (*corev1.Node, error) {
	var update *corev1.Node
	for _, l := range append(slices.Clone(stableLabels), [2]string{"beta.kubernetes.io/os", corev1.LabelOSStable}, [2]string{"beta.kubernetes.io/arch", corev1.LabelArchStable}) {
		v, ok := n.Labels[l[0]]
		if !ok || n.Labels[l[1]] == v {
			continue
		}
		if _, both := n.Labels[l[1]]; !both && slices.Contains(stableLabels, l) {
			continue
		}
		if update == nil {
			update = n.DeepCopy()
		}
		update.Labels[l[1]] = v
	}
	if update == nil {
		return n, nil
	}
	return r.client.CoreV1().Nodes().Update(ctx, update, metav1.UpdateOptions{})
}

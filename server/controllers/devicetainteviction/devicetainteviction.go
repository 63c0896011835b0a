// Package devicetainteviction deletes pods whose claims do not tolerate a NoExecute taint of their devices,
// and reports the progress in the status of DeviceTaintRules (KEP-5055). Taints come from these rules and
// from the drivers' ResourceSlices.
package devicetainteviction

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	resourcelisters "k8s.io/client-go/listers/resource/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

const (
	// rulePrefix marks the keys of rules. Other keys are those of pods.
	rulePrefix = "rule!"
	// byPool is an index of slices and of allocated claims.
	byPool = "skiff.pool"

	eventReason = "DeviceTaintManagerEviction"
)

// New returns the controller. It has one worker, so that the status of a rule counts every pod that is gone.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock) (reconcile.Controller, error) {
	r := &reconciler{
		client: client, events: events, clock: clk,
		pods: f.Pods().Lister(), claims: f.ResourceClaims().Lister(), rules: f.DeviceTaintRules().Lister(),
		claimIndex: f.ResourceClaims().Informer(), sliceIndex: f.ResourceSlices().Informer(),
		scheduled: map[string]types.UID{}, evicted: map[types.UID]int{},
	}
	if err := errors.Join(reconcile.AddIndex(r.claimIndex, byPool, poolsOfClaim), reconcile.AddIndex(r.sliceIndex, byPool, poolsOfSlice)); err != nil {
		return reconcile.Controller{}, fmt.Errorf("index devices by pool: %w", err)
	}
	return reconcile.Controller{
		Name: "device-taint-eviction-controller", Reconciler: r,
		Sources: []reconcile.Source{
			reconcile.Watch(f.Pods().Informer(), r.onPod),
			reconcile.Watch(r.claimIndex, r.onClaim),
			reconcile.Watch(r.sliceIndex, r.onSlice),
			reconcile.Watch(f.DeviceTaintRules().Informer(), r.onRule),
		},
	}, nil
}

type reconciler struct {
	client                 kubernetes.Interface
	events                 record.EventRecorder
	clock                  clock.PassiveClock
	pods                   corelisters.PodLister
	claims                 resourcelisters.ResourceClaimLister
	rules                  resourcelisters.DeviceTaintRuleLister
	claimIndex, sliceIndex cache.SharedIndexInformer

	// scheduled contains the pods that wait for the end of a toleration, by key.
	scheduled map[string]types.UID
	// evicted counts the evicted pods by the UID of the rule.
	evicted map[types.UID]int
}

func poolKey(driver, pool string) string { return driver + "/" + pool }

func poolsOfSlice(s *resourcev1.ResourceSlice) []string {
	return []string{poolKey(s.Spec.Driver, s.Spec.Pool.Name)}
}

func poolsOfClaim(c *resourcev1.ResourceClaim) (keys []string) {
	for _, d := range devicesOf(c) {
		keys = append(keys, poolKey(d.Driver, d.Pool))
	}
	return keys
}

func devicesOf(c *resourcev1.ResourceClaim) []resourcev1.DeviceRequestAllocationResult {
	if c.Status.Allocation == nil {
		return nil
	}
	return c.Status.Allocation.Devices.Results
}

func (r *reconciler) allRules() []*resourcev1.DeviceTaintRule {
	rules, _ := r.rules.List(labels.Everything()) // fails only if the cache has other objects
	return rules
}

func (r *reconciler) allClaims() []*resourcev1.ResourceClaim {
	claims, _ := r.claims.List(labels.Everything())
	return claims
}

func (r *reconciler) enqueueRules(enqueue func(string)) {
	for _, rule := range r.allRules() {
		enqueue(rulePrefix + rule.Name)
	}
}

func enqueueConsumers(claims []*resourcev1.ResourceClaim, enqueue func(string)) {
	for _, c := range claims {
		for _, consumer := range c.Status.ReservedFor {
			enqueue(c.Namespace + "/" + consumer.Name)
		}
	}
}

func (r *reconciler) onPod(old, new *corev1.Pod, enqueue func(string)) {
	switch {
	case new == nil:
		new = old
	case old != nil && old.UID == new.UID && old.Spec.NodeName == new.Spec.NodeName && pods.IsActive(old) == pods.IsActive(new) &&
		resourceclaim.PodStatusEqual(old.Status.ResourceClaimStatuses, new.Status.ResourceClaimStatuses):
		return
	}
	if len(new.Spec.ResourceClaims) > 0 || new.Status.ExtendedResourceClaimStatus != nil {
		enqueue(reconcile.Key(new))
		r.enqueueRules(enqueue)
	}
}

func (r *reconciler) onClaim(old, new *resourcev1.ResourceClaim, enqueue func(string)) {
	for _, c := range []*resourcev1.ResourceClaim{old, new} {
		if c != nil && len(c.Status.ReservedFor) > 0 {
			enqueueConsumers([]*resourcev1.ResourceClaim{c}, enqueue)
			r.enqueueRules(enqueue)
		}
	}
}

// onSlice also reacts to slices without taints, which may make others of their pool outdated.
func (r *reconciler) onSlice(old, new *resourcev1.ResourceSlice, enqueue func(string)) {
	new = cmp.Or(new, old)
	enqueueConsumers(reconcile.ByIndex[resourcev1.ResourceClaim](r.claimIndex, byPool, poolsOfSlice(new)[0]), enqueue)
}

func (r *reconciler) onRule(old, new *resourcev1.DeviceTaintRule, enqueue func(string)) {
	if old != nil && new != nil && old.UID == new.UID && old.Generation == new.Generation {
		return
	}
	new = cmp.Or(new, old)
	// The rule comes first, so that its status tells of the pods before they are evicted.
	enqueue(rulePrefix + new.Name)
	enqueueConsumers(r.allClaims(), enqueue)
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	if name, ok := strings.CutPrefix(key, rulePrefix); ok {
		return r.syncRule(ctx, name)
	}
	scheduled := r.scheduled[key]
	delete(r.scheduled, key)
	namespace, name, _ := strings.Cut(key, "/")
	pod, err := r.pods.Pods(namespace).Get(name)
	if err != nil || !pods.IsActive(pod) {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	e := r.evictionOf(pod, r.allRules())
	if !e.due {
		if scheduled == pod.UID {
			r.events.Event(pod, corev1.EventTypeNormal, eventReason, "Cancelling deletion")
		}
		return reconcile.Result{}, nil
	}
	if left := e.at.Sub(r.clock.Now()); left > 0 {
		r.scheduled[key] = pod.UID
		return reconcile.Result{RequeueAfter: left}, nil
	}
	return reconcile.Result{}, reconcile.IgnoreNotFound(r.evict(ctx, pod, e))
}

func (r *reconciler) evict(ctx context.Context, cached *corev1.Pod, e eviction) error {
	// The informer may not know yet that the pod was evicted, and it must not be counted twice.
	pod, err := r.client.CoreV1().Pods(cached.Namespace).Get(ctx, cached.Name, metav1.GetOptions{})
	if err != nil || pod.UID != cached.UID || !pods.IsActive(pod) {
		return err
	}
	r.events.Event(pod, corev1.EventTypeNormal, eventReason, "Marking for deletion")
	if err := pods.Evict(ctx, r.client, pod, "DeletionByDeviceTaintManager", "Device Taint manager: deleting due to NoExecute taint", r.clock.Now()); err != nil {
		return err
	}
	for rule := range e.rules {
		r.evicted[rule]++
	}
	return nil
}

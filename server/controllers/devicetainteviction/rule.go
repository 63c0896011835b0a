package devicetainteviction

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"skiff/internal/kube/devicetaint"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// statusPeriod is the minimum time between two reports about the same generation of a rule.
const statusPeriod = 10 * time.Second

// syncRule updates the rule's condition EvictionInProgress.
func (r *reconciler) syncRule(ctx context.Context, name string) (reconcile.Result, error) {
	rule, err := r.rules.Get(name)
	if err != nil {
		r.forgetDeletedRules()
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	now := r.clock.Now()
	old := meta.FindStatusCondition(rule.Status.Conditions, resourcev1.DeviceTaintConditionEvictionInProgress)
	if old != nil && old.ObservedGeneration == rule.Generation {
		if rule.Spec.Taint.Effect != resourcev1.DeviceTaintEffectNoExecute {
			return reconcile.Result{}, nil
		}
		if since := now.Sub(old.LastTransitionTime.Time); since >= 0 && since < statusPeriod {
			return reconcile.Result{RequeueAfter: statusPeriod - since}, nil
		}
	}
	condition := r.conditionOf(rule)
	if old != nil {
		if condition.LastTransitionTime = old.LastTransitionTime; condition == *old {
			return reconcile.Result{}, nil
		}
	}
	condition.LastTransitionTime = metav1.NewTime(now)
	rule = rule.DeepCopy()
	meta.RemoveStatusCondition(&rule.Status.Conditions, condition.Type)
	rule.Status.Conditions = append(rule.Status.Conditions, condition)
	if _, err := r.client.ResourceV1().DeviceTaintRules().UpdateStatus(ctx, rule, metav1.UpdateOptions{}); err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	// A reconcile before the informer has this status would compare with the previous one.
	return reconcile.Result{RequeueAfter: statusPeriod}, nil
}

func (r *reconciler) forgetDeletedRules() {
	rules := r.allRules()
	maps.DeleteFunc(r.evicted, func(uid types.UID, _ int) bool {
		return !slices.ContainsFunc(rules, func(rule *resourcev1.DeviceTaintRule) bool { return rule.UID == uid })
	})
}

func (r *reconciler) conditionOf(rule *resourcev1.DeviceTaintRule) metav1.Condition {
	c := metav1.Condition{Type: resourcev1.DeviceTaintConditionEvictionInProgress, Status: metav1.ConditionFalse, ObservedGeneration: rule.Generation}
	evicted := r.evicted[rule.UID]
	switch rule.Spec.Taint.Effect {
	case resourcev1.DeviceTaintEffectNoExecute:
		switch pending, namespaces := r.countPods(rule); {
		case pending > 0:
			c.Status, c.Reason = metav1.ConditionTrue, "PodsPendingEviction"
			c.Message = fmt.Sprintf("%s to be evicted in %s.", count(pending, "pod needs", "pods need"), count(namespaces, "namespace", "different namespaces"))
		case evicted > 0:
			c.Reason = "Completed"
		default:
			c.Reason = "NotStarted"
		}
	case resourcev1.DeviceTaintEffectNone:
		c.Reason, c.Message = "NoEffect", r.dryRun(rule)
	default:
		c.Reason, c.Message = "OtherEffect", "Eviction only happens for the NoExecute effect."
	}
	if evicted > 0 {
		c.Message = strings.TrimSpace(c.Message + " " + count(evicted, "pod", "pods") + " evicted since starting the controller.")
	}
	return c
}

// dryRun says what the rule would do with the effect NoExecute.
func (r *reconciler) dryRun(rule *resourcev1.DeviceTaintRule) string {
	var published, allocated int
	for _, pool := range r.sliceIndex.GetIndexer().ListIndexFuncValues(byPool) {
		for _, s := range newestGeneration(r.slicesOf(pool)) {
			for i := range s.Spec.Devices {
				if devicetaint.Selects(rule, s.Spec.Driver, s.Spec.Pool.Name, s.Spec.Devices[i].Name) {
					published++
				}
			}
		}
	}
	for _, claim := range r.allClaims() {
		for _, d := range devicesOf(claim) {
			if devicetaint.Selects(rule, d.Driver, d.Pool, d.Device) {
				allocated++
			}
		}
	}
	rule = rule.DeepCopy()
	rule.Spec.Taint.Effect = resourcev1.DeviceTaintEffectNoExecute
	pending, namespaces := r.countPods(rule)
	return fmt.Sprintf("%s selected. %s selected. %s would be evicted in %s if the effect was NoExecute. "+
		"This information will not be updated again. Recreate the DeviceTaintRule to trigger an update.",
		count(published, "published device", "published devices"), count(allocated, "allocated device", "allocated devices"),
		count(pending, "pod", "pods"), count(namespaces, "namespace", "different namespaces"))
}

// countPods returns the number of pods that the rule is going to evict, and of their namespaces.
func (r *reconciler) countPods(rule *resourcev1.DeviceTaintRule) (pending, namespaces int) {
	uids, names := sets.New[types.UID](), sets.New[string]()
	for _, claim := range r.allClaims() {
		if !slices.ContainsFunc(devicesOf(claim), func(d resourcev1.DeviceRequestAllocationResult) bool {
			return devicetaint.Selects(rule, d.Driver, d.Pool, d.Device)
		}) {
			continue
		}
		for _, consumer := range claim.Status.ReservedFor {
			pod, err := r.pods.Pods(claim.Namespace).Get(consumer.Name)
			if err == nil && pods.IsActive(pod) && r.evictionOf(pod, []*resourcev1.DeviceTaintRule{rule}).rules.Has(rule.UID) {
				uids.Insert(pod.UID)
				names.Insert(pod.Namespace)
			}
		}
	}
	return len(uids), len(names)
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

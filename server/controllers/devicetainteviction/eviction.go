package devicetainteviction

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/devicetaint"
	"skiff/internal/kube/seconds"
	"skiff/server/controllers/reconcile"
)

// eviction says whether, when and why a pod has to be evicted.
type eviction struct {
	due bool
	at  time.Time
	// rules contains the rules whose taints the pod does not tolerate for ever.
	rules sets.Set[types.UID]
}

// evictionOf applies the taints of the slices and of the given rules to the pod's devices.
func (r *reconciler) evictionOf(pod *corev1.Pod, rules []*resourcev1.DeviceTaintRule) eviction {
	e := eviction{rules: sets.New[types.UID]()}
	if pod.Spec.NodeName == "" {
		return e
	}
	for name, mustOwn := range resourceclaim.PodClaims(pod) {
		claim, err := r.claims.ResourceClaims(pod.Namespace).Get(name)
		if err != nil || mustOwn && !metav1.IsControlledBy(claim, pod) || !resourceclaim.IsReservedForPod(pod, claim, false) {
			continue
		}
		for _, d := range devicesOf(claim) {
			for _, taint := range r.publishedTaints(&d, pod.Spec.NodeName) {
				e.add(taint, d.Tolerations)
			}
			for _, rule := range rules {
				if devicetaint.Selects(rule, d.Driver, d.Pool, d.Device) && e.add(rule.Spec.Taint, d.Tolerations) {
					e.rules.Insert(rule.UID)
				}
			}
		}
	}
	return e
}

// add takes a taint into account, and reports whether it leads to an eviction.
func (e *eviction) add(taint resourcev1.DeviceTaint, tolerations []resourcev1.DeviceToleration) bool {
	if taint.Effect != resourcev1.DeviceTaintEffectNoExecute {
		return false
	}
	var periods []int64
	for _, t := range tolerations {
		// As upstream has it, only a toleration that names the effect prevents an eviction.
		if t.Effect != taint.Effect || !resourceclaim.ToleratesTaint(t, taint) {
			continue
		}
		if t.TolerationSeconds == nil {
			return false
		}
		periods = append(periods, max(*t.TolerationSeconds, 0))
	}
	var at time.Time
	if taint.TimeAdded != nil {
		at = taint.TimeAdded.Time
	}
	if len(periods) > 0 {
		at = at.Add(seconds.Duration(slices.Min(periods)))
	}
	if !e.due || at.Before(e.at) {
		e.due, e.at = true, at
	}
	return true
}

// publishedTaints returns the taints that the driver has given a device that is used on a node. The slices
// of other nodes do not count: a node can name any pool in its slices, and must not evict the pods of others.
func (r *reconciler) publishedTaints(d *resourcev1.DeviceRequestAllocationResult, node string) []resourcev1.DeviceTaint {
	visible := slices.DeleteFunc(r.slicesOf(poolKey(d.Driver, d.Pool)), func(s *resourcev1.ResourceSlice) bool {
		return ptr.Deref(s.Spec.NodeName, node) != node
	})
	for _, slice := range newestGeneration(visible) {
		for i := range slice.Spec.Devices {
			if slice.Spec.Devices[i].Name == d.Device {
				return slice.Spec.Devices[i].Taints
			}
		}
	}
	return nil
}

func (r *reconciler) slicesOf(pool string) []*resourcev1.ResourceSlice {
	return reconcile.ByIndex[resourcev1.ResourceSlice](r.sliceIndex, byPool, pool)
}

// newestGeneration removes the outdated slices of a pool.
func newestGeneration(all []*resourcev1.ResourceSlice) []*resourcev1.ResourceSlice {
	var newest int64
	for _, s := range all {
		newest = max(newest, s.Spec.Pool.Generation)
	}
	return slices.DeleteFunc(all, func(s *resourcev1.ResourceSlice) bool { return s.Spec.Pool.Generation != newest })
}

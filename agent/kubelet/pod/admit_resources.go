package pod

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/internal/kube/quantity"
)

// fits checks the pod count and the resource requests against the node's allocatable. Devices of plugins are
// checked when they are allocated.
func (m *Manager) fits(pod *corev1.Pod, node *corev1.Node, others []*corev1.Pod) *rejection {
	if limit := node.Status.Allocatable.Pods().Value(); int64(len(others))+1 > limit {
		return insufficient(corev1.ResourcePods, 1, int64(len(others)), limit)
	}
	wants := podRequests(pod)
	for _, name := range slices.Sorted(maps.Keys(wants)) {
		if isExtended(name) && m.cfg.Devices.Manages(name) {
			continue
		}
		have, known := node.Status.Allocatable[name]
		if !known && isExtended(name) {
			continue // the node no longer has this device; the pod fails without it
		}
		var used int64
		for _, other := range others {
			used += amount(name, podRequests(other))
		}
		if want := amount(name, wants); want > 0 && want > quantity.Amount(name, have)-used {
			return insufficient(name, want, used, quantity.Amount(name, have))
		}
	}
	return nil
}

// roomRetry is how often a pod looks whether the pods whose room it was given have ended.
const roomRetry = 200 * time.Millisecond

// fitsSoon reports whether a rejected pod only lacks the resources of pods that are gone from the API, but are still being
// stopped. The scheduler has to count these as free.
func (m *Manager) fitsSoon(pod *corev1.Pod, node *corev1.Node, r *rejection) bool {
	if !strings.HasPrefix(r.reason, reasonOutOf) {
		return false
	}
	gone := map[types.UID]bool{}
	m.eachWorker(func(w *worker) { gone[w.uid] = !w.wanted.Load() })
	staying := slices.DeleteFunc(m.admittedPods(pod), func(other *corev1.Pod) bool { return gone[other.UID] })
	return m.fits(pod, node, staying) == nil
}

// reasonOutOf and the name of a resource are the reason of a pod for which there is not enough of it.
const reasonOutOf = "OutOf"

func insufficient(name corev1.ResourceName, want, used, capacity int64) *rejection {
	return &rejection{reasonOutOf + string(name), fmt.Sprintf("Node didn't have enough resource: %s, requested: %d, used: %d, capacity: %d", name, want, used, capacity)}
}

// amount returns the quantity of a resource in list, in the scheduler's units.
func amount(name corev1.ResourceName, list corev1.ResourceList) int64 {
	return quantity.Amount(name, list[name])
}

// isExtended reports whether name is an extended resource, not one defined by Kubernetes.
func isExtended(name corev1.ResourceName) bool {
	return strings.Contains(string(name), "/") && !strings.Contains(string(name), "kubernetes.io/")
}

func podRequests(pod *corev1.Pod) corev1.ResourceList {
	return withoutClaimed(pod, resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{}))
}

package podspec

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/internal/kube/quantity"
)

func addMissing(to *corev1.ResourceList, from corev1.ResourceList, wanted func(corev1.ResourceName) bool) {
	for name, quantity := range from {
		if _, ok := (*to)[name]; ok || !wanted(name) {
			continue
		}
		if *to == nil {
			*to = corev1.ResourceList{}
		}
		(*to)[name] = quantity.DeepCopy()
	}
}

// DefaultPodResources sets missing pod-level resources from those of the containers (KEP-2837).
// It runs after mutating admission, which may add containers. The order matters: requests of
// huge pages default to their limits, and other limits depend on requests.
func DefaultPodResources(pod *corev1.Pod) {
	r := pod.Spec.Resources
	if r == nil || len(r.Limits) == 0 && len(r.Requests) == 0 {
		return
	}
	limits := resourcehelper.AggregateContainerLimits(pod, resourcehelper.PodResourcesOptions{SkipPodLevelResources: true})
	requests := resourcehelper.AggregateContainerRequests(pod, resourcehelper.PodResourcesOptions{SkipPodLevelResources: true})
	addMissing(&r.Limits, limits, func(name corev1.ResourceName) bool {
		_, requested := r.Requests[name]
		return !requested && IsHugePage(name) && resourcehelper.IsSupportedPodLevelResource(name)
	})
	addMissing(&r.Requests, requests, func(name corev1.ResourceName) bool {
		return resourcehelper.IsSupportedPodLevelResource(name) && IsOvercommittable(name)
	})
	addMissing(&r.Requests, r.Limits, resourcehelper.IsSupportedPodLevelResource)
	addMissing(&r.Limits, podLimits(pod, limits), func(corev1.ResourceName) bool { return true })
}

// podLimits returns the default pod limits for the requested resources that all containers
// limit. A limit is never lower than the request.
func podLimits(pod *corev1.Pod, sum corev1.ResourceList) corev1.ResourceList {
	limits := corev1.ResourceList{}
	for name, request := range pod.Spec.Resources.Requests {
		if !resourcehelper.IsSupportedPodLevelResource(name) || !allLimit(&pod.Spec, name) {
			continue
		}
		if limit, ok := sum[name]; ok && request.Cmp(limit) <= 0 {
			limits[name] = limit
		} else if ok {
			limits[name] = request
		}
	}
	return limits
}

func allLimit(spec *corev1.PodSpec, name corev1.ResourceName) bool {
	for c := range Containers(spec) {
		if _, ok := c.Resources.Limits[name]; !ok {
			return false
		}
	}
	return true
}

// IsHugePage reports whether name is a huge page resource.
func IsHugePage(name corev1.ResourceName) bool {
	return strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)
}

// hugePageSize returns the page size in the name of a huge page resource.
func hugePageSize(name corev1.ResourceName) (resource.Quantity, error) {
	return quantity.Parse(strings.TrimPrefix(string(name), corev1.ResourceHugePagesPrefix))
}

// IsOvercommittable reports whether a resource can be overcommitted.
func IsOvercommittable(name corev1.ResourceName) bool {
	return IsNativeResource(name) && !IsHugePage(name)
}

// IsNativeResource reports whether Kubernetes defines the resource: its name has no domain, or
// the domain kubernetes.io.
func IsNativeResource(name corev1.ResourceName) bool {
	return !strings.Contains(string(name), "/") || isPrefixedNative(name)
}

func isPrefixedNative(name corev1.ResourceName) bool {
	return strings.Contains(string(name), corev1.ResourceDefaultNamespacePrefix)
}

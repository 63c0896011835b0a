package pod

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
)

// allocation has the resources that the node has granted to a pod. Everything on the node uses these, whatever the pod's
// specification asks for in the meantime. It is not modified: a resize replaces it.
type allocation struct {
	Pod        *corev1.ResourceRequirements           `json:"pod,omitempty"`
	Containers map[string]corev1.ResourceRequirements `json:"containers"`
}

// resizable returns the containers that have resources of their own: all but ephemeral ones.
func resizable(pod *corev1.Pod) iter.Seq[*corev1.Container] {
	return func(yield func(*corev1.Container) bool) {
		for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// newAllocation returns the resources of the pod's specification.
func newAllocation(pod *corev1.Pod) *allocation {
	a := &allocation{Pod: pod.Spec.Resources, Containers: map[string]corev1.ResourceRequirements{}}
	for c := range resizable(pod) {
		a.Containers[c.Name] = c.Resources
	}
	return a
}

// firstAllocation returns the resources of a pod for which no resize has been accepted. Its specification may have changed
// since it was admitted, so its containers tell them, and its status for those that were not created yet.
func firstAllocation(pod *corev1.Pod, state runtimeState) *allocation {
	a := newAllocation(pod)
	if pod.Spec.Resources != nil && pod.Status.Resources != nil && findCondition(&pod.Status, corev1.PodResizePending) != nil {
		a.Pod = pod.Status.Resources
	}
	for name := range a.Containers {
		if created := state.latest(name); created != nil && !created.isLost() {
			a.Containers[name], a.Pod = created.createdWith(a.Containers[name], a.Pod)
		} else if s := findStatus(pod, name); s != nil && s.Resources != nil && !isStatic(pod) {
			a.Containers[name] = *s.Resources
		}
	}
	return a
}

// createdWith returns the container's own resources and those of its pod when it was created. The arguments take the place of
// those that it does not tell.
func (i *instance) createdWith(own corev1.ResourceRequirements, pod *corev1.ResourceRequirements) (corev1.ResourceRequirements, *corev1.ResourceRequirements) {
	return decodeOr(i.Annotations[container.AnnotationResources], own), decodeOr(i.Annotations[container.AnnotationPodResources], pod)
}

func decodeOr[T any](text string, fallback T) T {
	var v T
	if json.Unmarshal([]byte(text), &v) != nil {
		return fallback
	}
	return v
}

// apply returns the pod with the allocated resources. That is the same object if its specification has no others.
func (a *allocation) apply(pod *corev1.Pod) *corev1.Pod {
	differs := func(c *corev1.Container) bool {
		r, ok := a.Containers[c.Name]
		return ok && !equality.Semantic.DeepEqual(&r, &c.Resources)
	}
	if equality.Semantic.DeepEqual(a.Pod, pod.Spec.Resources) && !slices.ContainsFunc(slices.Collect(resizable(pod)), differs) {
		return pod
	}
	out := *pod
	out.Spec.Resources = a.Pod
	out.Spec.InitContainers, out.Spec.Containers = slices.Clone(pod.Spec.InitContainers), slices.Clone(pod.Spec.Containers)
	for c := range resizable(&out) {
		if differs(c) {
			c.Resources = a.Containers[c.Name]
		}
	}
	return &out
}

// allocate replaces the resources in a new version of the pod with the allocated ones, and notes whether it asks for others.
func (w *worker) allocate() {
	if w.pod == w.allocatedPod {
		return
	}
	if w.allocation == nil {
		w.restoreResize()
	} else if before := w.specified(); before.Generation != w.pod.Generation {
		w.m.resizes.countRequests(before, w.pod)
	}
	if w.resize == nil && (w.allocation == nil || !w.admitted && len(w.runtime.containers) == 0) {
		w.allocation, w.total = firstAllocation(w.pod, w.runtime), nil
	}
	specified := w.pod
	w.pod, w.desired = w.allocation.apply(specified), nil
	// A node that starts without a server may remember a version from before the last resize.
	if w.pod != specified && (w.resize == nil || specified.Generation >= w.resize.Generation) {
		w.desired = specified
	}
	w.allocatedPod = w.pod
}

// specified returns the pod as allocate last got it.
func (w *worker) specified() *corev1.Pod {
	return cmp.Or(w.desired, w.allocatedPod)
}

// allocatedTotal returns the allocated resources of the whole pod.
func (w *worker) allocatedTotal() *corev1.ResourceRequirements {
	if w.total == nil {
		w.total = totalResources(w.pod)
	}
	return w.total
}

// totalResources returns the requests and limits of a whole pod. It has no limit if one of its containers can use any amount.
func totalResources(pod *corev1.Pod) *corev1.ResourceRequirements {
	total := &corev1.ResourceRequirements{Requests: podRequests(pod), Limits: resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})}
	cpu, memory := cgroup.AllLimited(pod)
	if !cpu {
		delete(total.Limits, corev1.ResourceCPU)
	}
	if !memory {
		delete(total.Limits, corev1.ResourceMemory)
	}
	if len(total.Requests) == 0 {
		total.Requests = nil
	}
	if len(total.Limits) == 0 {
		total.Limits = nil
	}
	return total
}

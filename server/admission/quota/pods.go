package quota

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	quotav1 "k8s.io/apiserver/pkg/quota/v1"
	"k8s.io/client-go/kubernetes"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/internal/kube/seconds"
)

const (
	requestsPrefix = corev1.DefaultResourceRequestsPrefix
	limitsPrefix   = "limits."
)

var pods = &Evaluator{
	Resource: schema.GroupResource{Resource: "pods"},
	tracks: func(name corev1.ResourceName) bool {
		if limit, ok := strings.CutPrefix(string(name), limitsPrefix); ok && isCompute(limit) {
			return true
		}
		request := strings.TrimPrefix(string(name), requestsPrefix)
		return name == corev1.ResourcePods || isCompute(request) || isHugePages(request) || isExtendedRequest(name)
	},
	usage: func(_ context.Context, m *Meter, obj runtime.Object) (corev1.ResourceList, error) {
		return m.podUsage(obj.(*corev1.Pod)), nil
	},
	inScope: func(s Scope, obj runtime.Object) bool { return podInScope(s, obj.(*corev1.Pod)) },
	chargesUpdate: func(subresource string, obj, old runtime.Object) bool {
		return subresource == "resize" || subresource == "" && hasDeadline(obj.(*corev1.Pod)) != hasDeadline(old.(*corev1.Pod))
	},
	changed: func(obj, old runtime.Object) bool {
		a, b := obj.(*corev1.Pod), old.(*corev1.Pod)
		return hasDeadline(a) != hasDeadline(b) || !a.DeletionTimestamp.Equal(b.DeletionTimestamp) || !quotav1.Equals(podResources(a), podResources(b))
	},
	check: func(obj runtime.Object, names []corev1.ResourceName) error { return checkPod(obj.(*corev1.Pod), names) },
	list: func(ctx context.Context, c kubernetes.Interface, namespace string) (runtime.Object, error) {
		return c.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	},
}

func isCompute(name string) bool {
	return name == string(corev1.ResourceCPU) || name == string(corev1.ResourceMemory) || name == string(corev1.ResourceEphemeralStorage)
}

func isHugePages(name string) bool { return strings.HasPrefix(name, corev1.ResourceHugePagesPrefix) }

// isExtended reports whether a container's resource is provided by a device plugin or a device class.
func isExtended(name string) bool {
	return strings.HasPrefix(name, resourcev1.ResourceDeviceClassPrefix) ||
		strings.Contains(name, "/") && !strings.Contains(name, corev1.ResourceDefaultNamespacePrefix)
}

// isExtendedRequest reports whether a name in a quota limits an extended resource. These cannot be
// overcommitted, so only their requests can be limited.
func isExtendedRequest(name corev1.ResourceName) bool {
	request, ok := strings.CutPrefix(string(name), requestsPrefix)
	return ok && isExtended(request)
}

// podUsage returns what a pod uses now. A pod whose deletion is overdue uses nothing, because a lost
// node must not prevent its replacement.
func (m *Meter) podUsage(pod *corev1.Pod) corev1.ResourceList {
	if pod.DeletionTimestamp != nil && pod.DeletionGracePeriodSeconds != nil {
		end := pod.DeletionTimestamp.Add(seconds.Duration(*pod.DeletionGracePeriodSeconds))
		if m.now.After(end) {
			return corev1.ResourceList{}
		}
		if m.Expires.IsZero() || end.Before(m.Expires) {
			m.Expires = end
		}
	}
	return podResources(pod)
}

// podResources returns what a pod uses until it ends. During a resize, that is the larger of the old
// and the new value.
func podResources(pod *corev1.Pod) corev1.ResourceList {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return corev1.ResourceList{}
	}
	options := resourcehelper.PodResourcesOptions{UseStatusResources: true, InPlacePodLevelResourcesVerticalScalingEnabled: pod.Spec.Resources != nil}
	pod = withoutOldVerdict(pod)
	usage := quotaNames(resourcehelper.PodRequests(pod, options), resourcehelper.PodLimits(pod, options))
	usage[corev1.ResourcePods] = number(1)
	return usage
}

// withoutOldVerdict removes the condition about an earlier resize. An infeasible resize is not charged, but the
// next one may be feasible.
func withoutOldVerdict(pod *corev1.Pod) *corev1.Pod {
	isOld := func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodResizePending && c.ObservedGeneration != pod.Generation
	}
	if !slices.ContainsFunc(pod.Status.Conditions, isOld) {
		return pod
	}
	out := *pod
	out.Status.Conditions = slices.DeleteFunc(slices.Clone(pod.Status.Conditions), isOld)
	return &out
}

// quotaNames returns requests and limits under their names in a quota.
func quotaNames(requests, limits corev1.ResourceList) corev1.ResourceList {
	usage := corev1.ResourceList{}
	for name, q := range requests {
		switch {
		case isCompute(string(name)) || isHugePages(string(name)):
			usage[name], usage[requestsPrefix+name] = q, q
		case isExtended(string(name)):
			usage[requestsPrefix+name] = q
		}
	}
	for name, q := range limits {
		if isCompute(string(name)) {
			usage[limitsPrefix+name] = q
		}
	}
	return usage
}

// mandatory are the names that each container must specify if a quota limits them, sorted. For all
// others, nothing specified means nothing used.
var mandatory = []corev1.ResourceName{
	corev1.ResourceCPU, corev1.ResourceLimitsCPU, corev1.ResourceLimitsMemory, corev1.ResourceMemory, corev1.ResourceRequestsCPU, corev1.ResourceRequestsMemory,
}

func checkPod(pod *corev1.Pod, names []corev1.ResourceName) error {
	if resourcehelper.IsPodLevelResourcesSet(pod) {
		return nil
	}
	lacking := map[corev1.ResourceName][]string{}
	for _, list := range [][]corev1.Container{pod.Spec.Containers, pod.Spec.InitContainers} {
		for i := range list {
			has := quotaNames(list[i].Resources.Requests, list[i].Resources.Limits)
			for _, name := range mandatory {
				if _, ok := has[name]; !ok && slices.Contains(names, name) {
					lacking[name] = append(lacking[name], list[i].Name)
				}
			}
		}
	}
	var parts []string
	for _, name := range mandatory {
		if containers := lacking[name]; containers != nil {
			slices.Sort(containers)
			parts = append(parts, fmt.Sprintf("%s for: %s", name, strings.Join(containers, ",")))
		}
	}
	if parts == nil {
		return nil
	}
	return fmt.Errorf("must specify %s", strings.Join(parts, "; "))
}

func podInScope(s Scope, pod *corev1.Pod) bool {
	switch s.ScopeName {
	case corev1.ResourceQuotaScopeTerminating:
		return hasDeadline(pod)
	case corev1.ResourceQuotaScopeNotTerminating:
		return !hasDeadline(pod)
	// The class is set before a new pod is validated, and never changes.
	case corev1.ResourceQuotaScopeBestEffort:
		return pod.Status.QOSClass == corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopeNotBestEffort:
		return pod.Status.QOSClass != corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopePriorityClass:
		return selects(s, pod.Spec.PriorityClassName)
	case corev1.ResourceQuotaScopeCrossNamespacePodAffinity:
		a := pod.Spec.Affinity
		return a != nil && (namesNamespaces(a.PodAffinity) || namesNamespaces((*corev1.PodAffinity)(a.PodAntiAffinity)))
	}
	return false
}

func hasDeadline(pod *corev1.Pod) bool { return pod.Spec.ActiveDeadlineSeconds != nil }

func namesNamespaces(a *corev1.PodAffinity) bool {
	names := func(t corev1.PodAffinityTerm) bool { return len(t.Namespaces) > 0 || t.NamespaceSelector != nil }
	return a != nil && (slices.ContainsFunc(a.RequiredDuringSchedulingIgnoredDuringExecution, names) ||
		slices.ContainsFunc(a.PreferredDuringSchedulingIgnoredDuringExecution, func(t corev1.WeightedPodAffinityTerm) bool { return names(t.PodAffinityTerm) }))
}

package rules

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/protocol/health"
)

// isServed reports whether connections to a Service have somewhere to go.
func (c *Cluster) isServed(service health.Object) bool {
	s := get(c.Services, service.Namespace, service.Name)
	return s != nil && (c.serving[service] || s.Spec.Type == corev1.ServiceTypeExternalName)
}

// maxCompared limits the work for a Service without endpoints in a namespace with many pods.
const maxCompared = 300

// selected returns pods of a Service, also if they have no address yet.
func (c *Cluster) selected(service health.Object) []*pod {
	pods, known := c.users[service]
	s := get(c.Services, service.Namespace, service.Name)
	if known || s == nil || len(s.Spec.Selector) == 0 {
		return pods
	}
	from, _ := slices.BinarySearchFunc(c.active, s.Namespace, func(p *pod, namespace string) int { return cmp.Compare(p.Namespace, namespace) })
	for _, p := range c.active[from:min(from+maxCompared, len(c.active))] {
		if p.Namespace == s.Namespace && selects(s, p.Labels) {
			pods = append(pods, p)
		}
	}
	c.users[service] = pods
	return pods
}

func selects(s *corev1.Service, set labels.Set) bool {
	return labels.ValidatedSetSelector(s.Spec.Selector).Matches(set)
}

// areStarting reports whether some of the pods are new, or on a node that reboots.
func (c *Cluster) areStarting(pods []*pod) bool {
	return slices.ContainsFunc(pods, func(p *pod) bool {
		return !c.olderThan(patience, p.CreationTimestamp) || p.Status.Phase == corev1.PodPending || p.DeletionTimestamp != nil || c.Boxes[p.Spec.NodeName].Rebooting
	})
}

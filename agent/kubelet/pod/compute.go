package pod

import (
	"cmp"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// compute has the resources of a container that a resize can change: CPU in thousandths, and memory in bytes.
type compute struct {
	CPU    bounds `json:"cpu"`
	Memory bounds `json:"memory"`
}

// bounds are the request and the limit of one resource, 0 if there is none.
type bounds struct {
	Request int64 `json:"request,omitempty"`
	Limit   int64 `json:"limit,omitempty"`
}

// computeOf returns what applies to a container with these resources. Where it has no limit, that of its pod applies, which may
// be nil.
func computeOf(own corev1.ResourceRequirements, pod *corev1.ResourceRequirements) compute {
	of := func(name corev1.ResourceName) bounds {
		b := bounds{amount(name, own.Requests), amount(name, own.Limits)}
		if b.Limit == 0 && pod != nil {
			b.Limit = amount(name, pod.Limits)
		}
		return b
	}
	return compute{CPU: of(corev1.ResourceCPU), Memory: of(corev1.ResourceMemory)}
}

// applyTo returns r with these values. Quantities that are the same keep their notation.
func (c compute) applyTo(r corev1.ResourceRequirements) corev1.ResourceRequirements {
	r.Requests = withAmount(withAmount(r.Requests, corev1.ResourceCPU, c.CPU.Request), corev1.ResourceMemory, c.Memory.Request)
	r.Limits = withAmount(withAmount(r.Limits, corev1.ResourceCPU, c.CPU.Limit), corev1.ResourceMemory, c.Memory.Limit)
	return r
}

// withAmount returns a list with n of a resource, without modifying list.
func withAmount(list corev1.ResourceList, name corev1.ResourceName, n int64) corev1.ResourceList {
	if amount(name, list) == n {
		return list
	}
	out := corev1.ResourceList{}
	maps.Copy(out, list)
	switch {
	case n == 0:
		delete(out, name)
	case name == corev1.ResourceCPU:
		out[name] = *resource.NewMilliQuantity(n, resource.DecimalSI)
	default:
		out[name] = *resource.NewQuantity(n, resource.BinarySI)
	}
	return out
}

// needsRestart reports whether the container's resize policy requires a restart to get from one set of values to the other.
func needsRestart(c *corev1.Container, from, to compute) bool {
	return from.CPU != to.CPU && restartsFor(c, corev1.ResourceCPU) || from.Memory != to.Memory && restartsFor(c, corev1.ResourceMemory)
}

func restartsFor(c *corev1.Container, name corev1.ResourceName) bool {
	for _, p := range c.ResizePolicy {
		if p.ResourceName == name {
			return p.RestartPolicy == corev1.RestartContainer
		}
	}
	return false
}

// decreased returns c with those resources of to that are less.
func (c compute) decreased(to compute) compute {
	if to.CPU.below(c.CPU) {
		c.CPU = to.CPU
	}
	if to.Memory.below(c.Memory) {
		c.Memory = to.Memory
	}
	return c
}

// below reports whether b has the lower limit, or the same limit and the lower request.
func (b bounds) below(other bounds) bool {
	return cmp.Or(compareLimits(b.Limit, other.Limit), cmp.Compare(b.Request, other.Request)) < 0
}

// compareLimits compares limits of which 0, for none, is the highest.
func compareLimits(a, b int64) int {
	if a == 0 || b == 0 {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}

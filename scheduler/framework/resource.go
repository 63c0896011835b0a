package framework

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/internal/kube/quantity"
)

// Resource is an amount of node resources. Memory and storage are in bytes.
type Resource struct {
	MilliCPU, Memory, EphemeralStorage int64
	// Pods is the number of pods that the node allows.
	Pods int64
	// Scalar contains extended resources and huge pages. It is nil if there are none.
	Scalar map[corev1.ResourceName]int64
}

// maxAmount is more than any node has, and leaves room for the sums of pods that bypass the scheduler, and for scores.
const maxAmount = 1 << 52

// NewResource converts a ResourceList to a Resource.
func NewResource(list corev1.ResourceList) Resource {
	var r Resource
	for name, q := range list {
		n := min(quantity.Amount(name, q), maxAmount)
		switch name {
		case corev1.ResourceCPU:
			r.MilliCPU = n
		case corev1.ResourceMemory:
			r.Memory = n
		case corev1.ResourceEphemeralStorage:
			r.EphemeralStorage = n
		case corev1.ResourcePods:
			r.Pods = n
		default:
			if r.Scalar == nil {
				r.Scalar = map[corev1.ResourceName]int64{}
			}
			r.Scalar[name] = n
		}
	}
	return r
}

// add adds o multiplied by sign, in place.
func (r *Resource) add(o *Resource, sign int64) {
	r.MilliCPU += sign * o.MilliCPU
	r.Memory += sign * o.Memory
	r.EphemeralStorage += sign * o.EphemeralStorage
	for name, v := range o.Scalar {
		if r.Scalar == nil {
			r.Scalar = map[corev1.ResourceName]int64{}
		}
		r.Scalar[name] += sign * v
	}
}

func byteQuantity(v int64) resource.Quantity { return *resource.NewQuantity(v, resource.BinarySI) }

func milliQuantity(v int64) resource.Quantity {
	return *resource.NewMilliQuantity(v, resource.DecimalSI)
}

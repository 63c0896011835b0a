package quantity

import (
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Amount returns a quantity of a resource that is not negative: millicores for CPU, else whole units, rounded
// up. Too large ones are math.MaxInt64, whereas Quantity.Value would return any number for them.
func Amount(name corev1.ResourceName, q resource.Quantity) int64 {
	var scale resource.Scale
	if name == corev1.ResourceCPU {
		scale = resource.Milli
	}
	if q.AsApproximateFloat64()*math.Pow10(-int(scale)) >= 9e18 {
		return math.MaxInt64
	}
	return q.ScaledValue(scale)
}

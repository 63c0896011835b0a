package quantity

import (
	"math"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestAmount(t *testing.T) {
	for _, c := range []struct {
		name corev1.ResourceName
		text string
		want int64
	}{
		{"cpu", "1500m", 1500}, {"cpu", "1e16", math.MaxInt64}, {"memory", "1500m", 2}, {"memory", "1Ei", 1 << 60},
		{"memory", "9223372036854775807", math.MaxInt64}, {"memory", "1e19", math.MaxInt64}, {"a.b/c", "1e99", math.MaxInt64},
	} {
		if got := Amount(c.name, resource.MustParse(c.text)); got != c.want {
			t.Errorf("%s %s is %d, want %d", c.name, c.text, got, c.want)
		}
	}
}

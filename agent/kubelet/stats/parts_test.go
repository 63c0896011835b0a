package stats

import (
	"slices"
	"testing"
)

func TestInParts(t *testing.T) {
	for _, n := range []int{0, 1, minPart, 2*minPart + 1, 250} {
		visits := make([]int, n)
		err := inParts(n, func(from, to int) error {
			for i := from; i < to; i++ {
				visits[i]++
			}
			return nil
		})
		if err != nil || slices.ContainsFunc(visits, func(v int) bool { return v != 1 }) {
			t.Errorf("%d pods: visits %v, error %v", n, visits, err)
		}
	}
}

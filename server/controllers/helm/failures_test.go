package helm

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/protocol/helmchart"
)

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failures
		chart := &helmchart.Chart{Spec: helmchart.Spec{BackOffLimit: new(int32(3))}}
		request, left := helmchart.Request{Deploy: &helmchart.Release{}}, revision{number: 1, status: "failed"}
		var waits []time.Duration
		for range 10 {
			wait, early := f.wait(chart, request, left)
			if !early {
				waits = append(waits, f.add(chart, request, left))
			}
			time.Sleep(wait)
		}
		if want := []time.Duration{2 * time.Second, 4 * time.Second, 8 * time.Second, 0}; !slices.Equal(waits, want) {
			t.Errorf("waited %v, want %v", waits, want)
		}
		if _, early := f.wait(chart, request, revision{number: 2, status: "deployed"}); early {
			t.Error("a rollback does not cause another attempt")
		}
		request.Deploy.Source.Password = "corrected"
		if _, early := f.wait(chart, request, left); early {
			t.Error("other credentials do not cause another attempt")
		}
	})
}

func TestLimits(t *testing.T) {
	for box, want := range map[int64][2]int64{0: {128, 1}, 256: {128, 1}, 1024: {256, 2}, 4096: {1024, 2}, 65536: {1024, 4}} {
		p := Process{BoxMemory: box << 20}
		if got := [2]int64{p.memory() >> 20, int64(p.Parallel())}; got != want {
			t.Errorf("a box with %d MiB: MiB and processes are %v, want %v", box, got, want)
		}
	}
}

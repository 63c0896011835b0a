package metric

import (
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// TestNativeLikeLibrary compares the native buckets with those of the library's histogram.
func TestNativeLikeLibrary(t *testing.T) {
	own := NewHistogram(prometheus.DefBuckets)
	library := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "a", NativeHistogramBucketFactor: 1.1})
	random := rand.New(rand.NewPCG(1, 2))
	durations := []time.Duration{0, 0, 1, time.Second, 2 * time.Second, 500 * time.Millisecond}
	for range 1000 {
		durations = append(durations, time.Duration(random.Int64N(1<<random.IntN(50))))
	}
	for _, d := range durations {
		own.Observe(d)
		library.Observe(d.Seconds())
	}
	buckets := func(m prometheus.Metric) (*dto.Histogram, map[int32]int64) {
		var out dto.Metric
		if err := m.Write(&out); err != nil {
			t.Fatal(err)
		}
		counts, deltas := map[int32]int64{}, out.Histogram.PositiveDelta
		var index int32
		var count int64
		for _, span := range out.Histogram.PositiveSpan {
			index += span.GetOffset()
			for range span.GetLength() {
				if count += deltas[0]; count > 0 {
					counts[index] = count
				}
				index, deltas = index+1, deltas[1:]
			}
		}
		return out.Histogram, counts
	}
	got, gotCounts := buckets(own.Clone().Without(1).Metric(library.Desc()))
	want, wantCounts := buckets(library)
	if len(wantCounts) < 100 || !maps.Equal(gotCounts, wantCounts) || got.GetSchema() != want.GetSchema() || got.GetZeroCount() != want.GetZeroCount() {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

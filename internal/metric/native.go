package metric

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// schema is the resolution of native histograms: 2^schema buckets for each power of two, as in Kubernetes.
const schema = 3

// nativeBuckets are the buckets of a native histogram that are not empty, sorted by their index. Prometheus
// gets them along with the classic ones if it asks for protobuf (KEP-5808).
type nativeBuckets []nativeBucket

// nativeBucket has the bucket's index in its upper 16 bits, and its count in the others.
type nativeBucket int64

func (b nativeBucket) index() int32 { return int32(b >> 48) }
func (b nativeBucket) count() int64 { return int64(b & (1<<48 - 1)) }

// observe counts a positive duration. The others are in the bucket for zero.
func (n *nativeBuckets) observe(d time.Duration) {
	if d <= 0 {
		return
	}
	empty := nativeBucket(math.Ceil(math.Log2(d.Seconds())*(1<<schema))) << 48
	i, _ := slices.BinarySearch(*n, empty)
	if i == len(*n) || (*n)[i].index() != empty.index() {
		*n = slices.Insert(*n, i, empty)
	}
	(*n)[i]++
}

// withNative is a classic histogram with the buckets of a native one.
type withNative struct {
	prometheus.Metric
	buckets nativeBuckets
}

// Write implements prometheus.Metric.
func (m withNative) Write(out *dto.Metric) error {
	if err := m.Metric.Write(out); err != nil {
		return err
	}
	h := out.Histogram
	h.Schema, h.ZeroThreshold, h.ZeroCount = new(int32(schema)), new(prometheus.DefNativeHistogramZeroThreshold), new(h.GetSampleCount())
	var next int32 // the index after the last span
	var last int64
	for i, b := range m.buckets {
		if i == 0 || b.index() != next {
			h.PositiveSpan = append(h.PositiveSpan, &dto.BucketSpan{Offset: new(b.index() - next), Length: new(uint32)})
		}
		*h.PositiveSpan[len(h.PositiveSpan)-1].Length++
		h.PositiveDelta = append(h.PositiveDelta, b.count()-last)
		*h.ZeroCount -= uint64(b.count())
		next, last = b.index()+1, b.count()
	}
	return nil
}

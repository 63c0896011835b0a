package metric

import (
	"slices"
	"time"
)

// Counts is the content of a Histogram, in the form in which another process sends it.
type Counts struct {
	Buckets []uint64      `json:"buckets"`
	Native  nativeBuckets `json:"native"`
	Seconds int64         `json:"seconds"`
	Rest    time.Duration `json:"rest"`
}

// Counts returns a copy of the content.
func (h *Histogram) Counts() Counts {
	return Counts{Buckets: slices.Clone(h.counts), Native: slices.Clone(h.native), Seconds: h.seconds, Rest: h.rest}
}

// Fit reports whether a histogram with these limits can have the content.
func (c Counts) Fit(limits []float64) bool {
	const most = 1 << 48 // what a native bucket can count
	var total uint64
	for _, n := range c.Buckets {
		total += min(n, most)
	}
	ok := len(c.Buckets) == len(limits)+1 && len(c.Native) <= 64<<schema && total < most && c.Seconds >= 0 && c.Rest >= 0
	for i, b := range c.Native {
		ok = ok && uint64(b.count()) <= total && (i == 0 || b.index() > c.Native[i-1].index())
		total -= uint64(b.count())
	}
	return ok
}

// Histogram returns a histogram with the content, which must fit the limits.
func (c Counts) Histogram(limits []float64) *Histogram {
	return &Histogram{limits: limits, counts: c.Buckets, native: c.Native, seconds: c.Seconds, rest: c.Rest}
}

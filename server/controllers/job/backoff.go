package job

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/controllers/reconcile/pods"
)

// Backoff before a failed pod is replaced. It doubles with each failure.
const (
	initialBackoff = 10 * time.Second
	maxBackoff     = 10 * time.Minute
)

// backoffRecord counts a job's failures since the last success.
type backoffRecord struct {
	count int32
	last  time.Time
}

// remaining returns the time until the next pod may be created.
func (b backoffRecord) remaining(now time.Time) time.Duration {
	if b.count == 0 {
		return 0
	}
	d := initialBackoff
	for i := int32(1); i < b.count && d < maxBackoff; i++ {
		d *= 2
	}
	return max(0, min(d, maxBackoff)-now.Sub(b.last))
}

// newBackoffRecord returns the job's record updated with newly succeeded and failed pods.
func (p *syncState) newBackoffRecord(good, bad []*corev1.Pod) backoffRecord {
	p.mu.Lock()
	f := p.reconciler.backoffRecords[p.key]
	p.mu.Unlock()
	var success time.Time
	for _, pod := range good {
		if t := pods.EndTime(pod); t.After(success) {
			success = t
		}
	}
	if !success.IsZero() {
		f.count = 0
	}
	bad = slices.Clone(bad)
	slices.SortFunc(bad, func(a, b *corev1.Pod) int { return pods.EndTime(a).Compare(pods.EndTime(b)) })
	for _, pod := range bad {
		if t := pods.EndTime(pod); !t.Before(success) {
			f.count++
			f.last = t
		}
	}
	return f
}

func (p *syncState) storeBackoffRecord() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reconciler.backoffRecords[p.key] = p.backoff
}

package eviction

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// observation is how much of a resource is left.
type observation struct{ available, capacity int64 }

// observations are the signals that could be read.
type observations map[Signal]observation

// met reports whether less than the threshold is left. If enough is set, the minimum reclaim counts as well.
func (o observations) met(t threshold, enough bool) bool {
	seen, ok := o[t.signal]
	if !ok {
		return false
	}
	limit := t.value.Of(seen.capacity)
	if enough {
		limit += t.reclaim.Of(seen.capacity)
	}
	return seen.available < limit
}

// pressure decides from observations what a node lacks. It does not read the clock.
type pressure struct {
	thresholds []threshold
	// transition is how long a condition lasts after its thresholds are no longer met.
	transition time.Duration

	// since has the times from which thresholds have been met without interruption.
	since map[threshold]time.Time
	// acting are the thresholds for which pods are evicted until the minimum is reclaimed.
	acting []threshold
	// last has the times at which conditions were last observed.
	last map[corev1.NodeConditionType]time.Time
}

func newPressure(c Config) *pressure {
	return &pressure{thresholds: c.thresholds(), transition: c.PressureTransitionPeriod, since: map[threshold]time.Time{}, last: map[corev1.NodeConditionType]time.Time{}}
}

// update returns the thresholds for which something must be reclaimed now, in the order of their urgency.
func (p *pressure) update(now time.Time, o observations) []threshold {
	since := map[threshold]time.Time{}
	var act []threshold
	for _, t := range p.thresholds {
		if !o.met(t, false) && !(slices.Contains(p.acting, t) && o.met(t, true)) {
			continue
		}
		first, ok := p.since[t]
		if !ok {
			first = now
		}
		since[t] = first
		p.last[kinds[t.signal].condition] = now
		if now.Sub(first) >= t.grace {
			act = append(act, t)
		}
	}
	p.since, p.acting = since, act
	return act
}

// conditions returns the conditions that the node has, sorted.
func (p *pressure) conditions(now time.Time) []corev1.NodeConditionType {
	var out []corev1.NodeConditionType
	for condition, at := range p.last {
		if at.Equal(now) || now.Sub(at) < p.transition {
			out = append(out, condition)
		}
	}
	slices.Sort(out)
	return out
}

// wait returns the time until the next observation. It is shorter if a threshold would be met earlier, should everything
// be used up as fast as since the observation before, and if a grace period or a condition ends.
func (p *pressure) wait(now time.Time, before, o observations, between time.Duration) time.Duration {
	// A short pause in the growth does not mean that it has ended.
	wait := max(2*min(between, checkPeriod/2), minPeriod)
	for _, t := range p.thresholds {
		was, seen := before[t.signal], o[t.signal]
		left := seen.available - t.value.Of(seen.capacity)
		if used := was.available - seen.available; used > 0 && left > 0 && was.capacity == seen.capacity {
			wait = min(wait, max(time.Duration(float64(between)*float64(left)/float64(used)/2), minPeriod))
		}
		if first, ok := p.since[t]; ok && now.Sub(first) < t.grace {
			wait = min(wait, t.grace-now.Sub(first))
		}
	}
	for _, at := range p.last {
		if left := p.transition - now.Sub(at); left > 0 {
			wait = min(wait, left)
		}
	}
	return wait
}

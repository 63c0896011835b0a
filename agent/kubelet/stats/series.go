package stats

import (
	"time"

	"skiff/internal/protocol/resourcemetrics"
)

// reading is what the kernel reports about a node or a pod at one time.
type reading struct {
	at time.Time
	// These only grow, until a container or an interface is replaced.
	cpu                    time.Duration
	diskIO, received, sent uint64
	// These are current values.
	memory, diskUsed uint64
}

// since returns the usage between an earlier reading and r.
func (r reading) since(before reading) resourcemetrics.Sample {
	seconds := r.at.Sub(before.at).Seconds()
	rate := func(from, to uint64) float32 { return float32(float64(to-min(from, to)) / seconds) }
	return resourcemetrics.Sample{
		CPU: rate(uint64(before.cpu), uint64(r.cpu)) / 1e9, Memory: float32(r.memory),
		Disk:     float32(r.diskUsed) + rate(before.diskIO, r.diskIO), // one of them is 0
		Received: rate(before.received, r.received), Sent: rate(before.sent, r.sent),
	}
}

// series is the history of a node or a pod.
type series struct {
	// minute is the reading with which the current minute began, and recent the one that latest ends with.
	minute, recent reading
	latest         *resourcemetrics.Sample
	// minutes is a ring. The minute with the number n is at n % len(minutes).
	minutes [resourcemetrics.HistoryMinutes]resourcemetrics.Packed
	// first is the number of the first minute, and current that of the one that has not ended.
	first, current int
}

func newSeries(minute int, r reading) *series {
	return &series{minute: r, recent: r, first: minute, current: minute}
}

// add takes a reading from the minute with the given number.
func (s *series) add(minute int, r reading) {
	if r.at.Sub(s.recent.at) >= minWindow {
		s.latest, s.recent = new(r.since(s.recent)), r
	}
	if minute == s.current {
		return
	}
	for n := max(s.current, minute-len(s.minutes)); n < minute; n++ {
		s.minutes[n%len(s.minutes)] = resourcemetrics.Unmeasured
	}
	if r.at.Sub(s.minute.at) >= minWindow {
		s.minutes[(minute-1)%len(s.minutes)] = r.since(s.minute).Pack()
	}
	s.minute, s.current = r, minute
}

func (s *series) history(minutes bool) *resourcemetrics.History {
	h := &resourcemetrics.History{Latest: s.latest}
	for n := s.current - 1; minutes && n >= max(s.first, s.current-len(s.minutes)); n-- {
		h.Minutes = append(h.Minutes, s.minutes[n%len(s.minutes)].Unpack())
	}
	return h
}

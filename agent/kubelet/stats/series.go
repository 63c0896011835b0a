package stats

import (
	"math"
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

// packed is a Sample in half of its size. Each value is a float32 without its sign and its last 15 bits, which is
// accurate to 0.2 %.
type packed [5]uint16

// unmeasured stands for a minute without a sample. Its first value is not a number.
var unmeasured = packed{math.MaxUint16}

func pack(s resourcemetrics.Sample) (p packed) {
	for i, v := range [...]float32{s.CPU, s.Memory, s.Disk, s.Received, s.Sent} {
		p[i] = uint16((math.Float32bits(v) + 1<<14) >> 15)
	}
	return p
}

func (p packed) sample() *resourcemetrics.Sample {
	if p == unmeasured {
		return nil
	}
	at := func(i int) float32 { return math.Float32frombits(uint32(p[i]) << 15) }
	return &resourcemetrics.Sample{CPU: at(0), Memory: at(1), Disk: at(2), Received: at(3), Sent: at(4)}
}

// series is the history of a node or a pod.
type series struct {
	// minute is the reading with which the current minute began, and recent the one that latest ends with.
	minute, recent reading
	latest         *resourcemetrics.Sample
	// minutes is a ring. The minute with the number n is at n % len(minutes).
	minutes [resourcemetrics.HistoryMinutes]packed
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
		s.minutes[n%len(s.minutes)] = unmeasured
	}
	if r.at.Sub(s.minute.at) >= minWindow {
		s.minutes[(minute-1)%len(s.minutes)] = pack(r.since(s.minute))
	}
	s.minute, s.current = r, minute
}

func (s *series) history(minutes bool) *resourcemetrics.History {
	h := &resourcemetrics.History{Latest: s.latest}
	for n := s.current - 1; minutes && n >= max(s.first, s.current-len(s.minutes)); n-- {
		h.Minutes = append(h.Minutes, s.minutes[n%len(s.minutes)].sample())
	}
	return h
}

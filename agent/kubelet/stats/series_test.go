package stats

import (
	"math"
	"testing"
	"time"

	"skiff/internal/protocol/resourcemetrics"
)

// steady is the reading of a pod that uses half a core and receives 1000 bytes per second. Its memory is the
// number of the minute.
func steady(minute int) reading {
	d := time.Duration(minute) * time.Minute
	return reading{at: time.Unix(0, 0).Add(d), cpu: d / 2, received: uint64(d.Seconds()) * 1000, memory: uint64(minute)}
}

func TestSeriesKeepsTheLastHours(t *testing.T) {
	s := newSeries(0, steady(0))
	if h := s.history(true); h.Latest != nil || len(h.Minutes) != 0 {
		t.Errorf("after one reading: %+v", h)
	}
	for minute := 1; minute <= 300; minute++ {
		s.add(minute, steady(minute))
	}
	h := s.history(true)
	if len(h.Minutes) != resourcemetrics.HistoryMinutes {
		t.Fatalf("%d minutes", len(h.Minutes))
	}
	for i, got := range h.Minutes {
		if want := (resourcemetrics.Sample{CPU: 0.5, Received: 1000, Memory: float32(300 - i)}); *got != want {
			t.Fatalf("%d minutes ago: %+v, want %+v", i, *got, want)
		}
	}
}

func TestSeriesShowsGaps(t *testing.T) {
	s := newSeries(0, steady(0))
	s.add(1, steady(1))
	s.add(4, steady(4))
	if m := s.history(true).Minutes; len(m) != 4 || m[0] == nil || m[1] != nil || m[2] != nil || m[3] == nil {
		t.Errorf("minutes: %v", m)
	}
}

func TestCountersThatStartAgain(t *testing.T) {
	after := steady(2)
	after.received = 10
	if got := after.since(steady(1)).Received; got != 0 {
		t.Errorf("received %g bytes per second", got)
	}
}

func TestPackIsAccurate(t *testing.T) {
	for v := 1e-6; v < 1e15; v *= 1.37 {
		if got := float64((resourcemetrics.Sample{Disk: float32(v)}).Pack().Unpack().Disk); math.Abs(got-v) > v*0.002 {
			t.Errorf("%g has become %g", v, got)
		}
	}
}

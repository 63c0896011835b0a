package memory

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPercentFor(t *testing.T) {
	const mib = 1 << 20
	for _, tt := range []struct {
		name      string
		allocated uint64
		in        time.Duration
		base      uint64
		want      int
	}{
		{"at rest", 1 * mib, time.Minute, 20 * mib, minPercent},
		{"a steady load", 10 * mib, 10 * time.Second, 20 * mib, 50},
		{"the same, seen for longer", 60 * mib, time.Minute, 20 * mib, 50},
		{"a burst", 100 * mib, time.Second, 20 * mib, maxPercent},
		{"before the first collection", mib, time.Second, 0, maxPercent},
	} {
		if got := percentFor(tt.allocated, tt.in, tt.base); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

// TestCalm checks that GOGC is reduced after a burst without another collection, that memory is
// released then and when caches have shrunk, and that the pacer is idle after that.
func TestCalm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set []int
		looked, released := 0, 0
		now := heap{base: 100 << 20}
		p := &gcPacer{percent: minPercent, at: time.Now(), seen: now, set: func(percent int) { set = append(set, percent) }}
		p.read = func() heap { looked++; return now }
		p.release = func() { released++ }
		p.again = time.AfterFunc(time.Hour, p.idle)
		time.Sleep(time.Second)
		now.allocated += 100 << 20
		p.adjust()
		synctest.Sleep(interval + time.Second)
		if want := []int{maxPercent, minPercent}; !slices.Equal(set, want) {
			t.Errorf("set to %v, want %v", set, want)
		}
		if released != 1 {
			t.Errorf("handed back %d times after the burst", released)
		}
		synctest.Sleep(afterBurst)
		before := looked
		synctest.Sleep(time.Hour)
		if looked != before || released != 2 {
			t.Errorf("looked %d times at rest, handed back %d times", looked-before, released)
		}
	})
}

// TestLightWork checks that no collection is forced while the rate of allocations is about that of an idle process.
func TestLightWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := heap{allocated: startAllocations, base: 12 << 20}
		p := &gcPacer{percent: minPercent, at: time.Now(), seen: now, set: func(int) {}}
		p.read = func() heap { now.allocated += 1000; return now }
		p.release = func() { t.Error("a collection was forced") }
		p.again = time.AfterFunc(interval, p.idle)
		for range 10 {
			synctest.Sleep(3 * interval)
			now.allocated += 10 << 20
			p.adjust()
			time.Sleep(time.Microsecond)
			p.adjust()
		}
		p.again.Stop()
	})
}

// TestIdleRoom checks that a small heap gets more than the least percentage, and that this starts no timer.
func TestIdleRoom(t *testing.T) {
	for base, want := range map[uint64]int{idleRoom: idlePercent, 4 * idleRoom: 25, 10 * idleRoom: minPercent} {
		now := heap{allocated: startAllocations, base: base}
		p := &gcPacer{percent: maxPercent, at: time.Now(), seen: now, set: func(int) {}, read: func() heap { return now }}
		if p.adjust(); p.percent != want { // it has no timer to reset
			t.Errorf("GOGC is %d for %d MiB, want %d", p.percent, base>>20, want)
		}
	}
}

// TestStartLimit checks that the room is only limited during the start, and by the ceiling.
func TestStartLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var now heap
		p := &gcPacer{percent: maxPercent, ceiling: 30 * startRoom, at: time.Now(), set: func(int) {}, read: func() heap { return now }}
		p.again = time.AfterFunc(time.Hour, func() {})
		defer p.again.Stop()
		for _, step := range []struct {
			name string
			heap heap
			want int
		}{
			{"a small heap", heap{startAllocations / 4, 2 * startRoom}, 50},
			{"a large heap", heap{startAllocations / 2, 6 * startRoom}, minPercent},
			{"under load after the start", heap{startAllocations, 2 * startRoom}, maxPercent},
			{"near the ceiling", heap{2 * startAllocations, 20 * startRoom}, 50},
			{"above it", heap{3 * startAllocations, 40 * startRoom}, minPercent},
		} {
			time.Sleep(time.Second)
			now = step.heap
			if got := p.adjust(); got != step.want {
				t.Errorf("%s: got %d, want %d", step.name, got, step.want)
			}
		}
	})
}

// TestCollected checks that every collection is noticed.
func TestCollected(t *testing.T) {
	looked := make(chan struct{}, 100)
	p := &gcPacer{percent: maxPercent, ceiling: 30 * startRoom, at: time.Now(), set: func(int) {}}
	p.read = func() heap {
		looked <- struct{}{}
		return heap{}
	}
	p.again = time.AfterFunc(time.Hour, p.idle)
	defer p.again.Stop()
	p.watch()
	for range 3 {
		for done := false; !done; {
			runtime.GC()
			select {
			case <-looked:
				done = true
			case <-time.After(10 * time.Millisecond): // the cleanup is queued by the sweeper
			}
		}
	}
}

func TestReadHeap(t *testing.T) {
	runtime.GC()
	if h := readHeap(); h.allocated == 0 || h.base == 0 || h.base > h.allocated+1<<30 {
		t.Errorf("%+v", h)
	}
}

// TestSpike checks that the room is small from the start of a spike until a collection no longer counts its memory.
func TestSpike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := heap{allocated: startAllocations, base: 20 << 20}
		p := &gcPacer{percent: maxPercent, at: time.Now(), set: func(int) {}, read: func() heap { return now }}
		p.again = time.AfterFunc(time.Hour, func() {})
		defer p.again.Stop()
		collect := func() int {
			time.Sleep(time.Second)
			now.allocated += 100 << 20
			return p.adjust()
		}
		end := p.spike()
		got := []int{p.percent, collect()}
		end()
		if got = append(got, collect(), collect()); !slices.Equal(got, []int{minPercent, minPercent, minPercent, maxPercent}) {
			t.Errorf("GOGC was %v", got)
		}
	})
}

package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// interval is the minimum time between collections, unless the heap doubles sooner.
	interval = 10 * time.Second
	// shortestSample is the least time over which the rate of allocations is taken. The moment between two collections
	// says nothing, least of all if the pacer itself has asked for the second one.
	shortestSample = time.Second
	// afterBurst is when histories and caches have dropped most of what a burst has left in them.
	afterBurst = 2*CalmTime + interval
	// maxPercent is Go's default: the heap may double between collections.
	maxPercent = 100
	// minPercent limits the cost of collections if the heap is large.
	minPercent = 20
	// idleRoom is the least room, up to idlePercent. After a collection, the runtime counts each page that is allocated
	// from as full, so with less, even an idle server would be collected every minute.
	idleRoom    = 4 << 20
	idlePercent = 33
	// burstPercent is the room from which it is worth an extra collection to return it.
	burstPercent = 50
	// codeRoom is the memory that no heap can have, because the code needs it.
	codeRoom = 32 << 20
	// startRoom limits the room for growth during a process's first startAllocations bytes, which is
	// about what a server allocates to start. What survives the start stays for good, and Go cannot
	// move it: the more garbage lies between these objects, the more pages they keep in use.
	startRoom        = 4 << 20
	startAllocations = 48 << 20
)

// StartGCPacer adapts GOGC so that the heap has room for the allocations of the next seconds. Go's
// default leaves room for as much memory as is in use: after a burst, such as adding a thousand
// nodes or services, an idle process would keep twice the memory that it needs. A process that
// allocates fast gets Go's default, up to a third of the box's memory. No timer runs while the process is idle. If the user has set
// GOGC, it is not changed. Call it once, before a server or an agent starts.
//
// Unless the user has set GOMEMLIMIT, that is two thirds of the box's memory. Only such a limit makes the runtime
// return free pages during a burst of large objects.
func StartGCPacer() {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(Total() / 3 * 2)
	}
	if os.Getenv("GOGC") == "" {
		p := &gcPacer{percent: maxPercent, set: func(percent int) { debug.SetGCPercent(percent) }, ceiling: uint64(max(Total()-codeRoom, 3) / 3), read: readHeap, release: debug.FreeOSMemory}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.at, p.seen = time.Now(), p.read()
		p.again = time.AfterFunc(interval, p.idle)
		p.watch()
		pacer.Store(p)
	}
}

// heap has the metrics of the garbage collector.
type heap struct {
	// allocated is the total of all allocations so far.
	allocated uint64
	// base is the memory that a collection scans. GOGC is a percentage of it.
	base uint64
}

// gcPacer sets GOGC after each collection, and after an interval without one.
type gcPacer struct {
	set     func(percent int)
	read    func() heap
	release func()
	// ceiling is the size from which the heap gets the least room, so that garbage does not fill a small box. 0 means none.
	ceiling uint64
	// surplus is true if the heap has had more memory since the last release than an idle process needs.
	surplus atomic.Bool

	mu      sync.Mutex
	percent int
	at      time.Time
	seen    heap
	again   *time.Timer
	// burst is true if there has been one since the last release.
	burst bool
	// spikes counts those in progress. spiked is true if one has ended since the last adjustment.
	spikes int
	spiked bool
}

// sentinel is an object that the next collection frees.
type sentinel struct{ p *gcPacer }

func (g *gcPacer) watch() { runtime.AddCleanup(&sentinel{g}, (*gcPacer).collected, g) }

func (g *gcPacer) collected() {
	g.watch()
	g.adjust()
}

// idle is called after an interval without a collection. After a burst, it returns unused memory to
// the kernel, which would take the runtime itself minutes.
func (g *gcPacer) idle() {
	if g.adjust() > minPercent || !g.surplus.Swap(false) {
		return
	}
	g.release()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.burst && g.percent == minPercent {
		g.burst = false
		time.AfterFunc(afterBurst, func() { g.surplus.Store(true); g.idle() })
	}
}

func (g *gcPacer) adjust() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, seen := time.Now(), g.read()
	percent := percentFor(seen.allocated-g.seen.allocated, max(now.Sub(g.at), shortestSample), seen.base)
	if seen.allocated < startAllocations {
		percent = min(percent, percentOf(startRoom, seen.base))
	}
	if g.ceiling > 0 {
		percent = min(percent, percentOf(float64(g.ceiling)-float64(seen.base), seen.base))
	}
	shrunk := seen.base < g.seen.base-g.seen.base/8
	g.at, g.seen = now, seen
	g.burst = g.burst || percent == maxPercent && seen.allocated >= 2*startAllocations
	if percent >= burstPercent || shrunk {
		g.surplus.Store(true)
	}
	if percent > minPercent || shrunk {
		g.again.Reset(interval) // it may be long until the next collection
	}
	if g.spikes > 0 || g.spiked {
		g.spiked = false
		g.setPercent(minPercent)
		return minPercent
	}
	g.setPercent(max(percent, min(idlePercent, percentOf(idleRoom, seen.base))))
	return percent
}

func (g *gcPacer) setPercent(percent int) {
	if percent != g.percent {
		g.percent = percent
		g.set(percent)
	}
}

// percentFor returns the GOGC that leaves room for the allocations of an interval, if allocated
// bytes were allocated during in.
func percentFor(allocated uint64, in time.Duration, base uint64) int {
	return percentOf(float64(allocated)*float64(interval)/float64(in), base)
}

// percentOf returns the GOGC that comes closest to leaving room bytes.
func percentOf(room float64, base uint64) int {
	if base == 0 {
		return maxPercent
	}
	return int(min(maxPercent, max(minPercent, 100*room/float64(base))))
}

func readHeap() heap {
	samples := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(samples)
	var h heap
	for i, s := range samples {
		switch {
		case s.Value.Kind() != metrics.KindUint64: // not supported by this version of Go
		case i == 0:
			h.allocated = s.Value.Uint64()
		default:
			h.base += s.Value.Uint64()
		}
	}
	return h
}

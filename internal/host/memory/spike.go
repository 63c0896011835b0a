package memory

import "sync/atomic"

// pacer is that of the process, nil if there is none.
var pacer atomic.Pointer[gcPacer]

// Spike announces rare work that needs many megabytes for a moment. The garbage collector would take them for the size
// of the heap, and leave as much room again. Until end is called, it leaves as little as it does in an idle process.
func Spike() (end func()) {
	if p := pacer.Load(); p != nil {
		return p.spike()
	}
	return func() {}
}

func (g *gcPacer) spike() (end func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.spikes++
	g.setPercent(minPercent)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.spikes--
		g.spiked = true
		g.surplus.Store(true)
		g.again.Reset(interval)
	}
}

package imageshare

import (
	"context"
	"sync"
	"time"
)

// firstTurn is how long a node can pull an image before a second one may begin. Nobody can check that it makes
// progress. Each further turn is twice as long, so that few nodes share a slow connection to the registry.
const firstTurn = time.Minute

// Turns lets one node at a time pull an image. The zero value is usable.
type Turns struct {
	mu sync.Mutex
	// flights are the images that are being pulled.
	flights map[string]*flight
}

type flight struct {
	// pulls counts the pulls of the nodes that have a turn.
	pulls map[string]int
	// length is that of the last turn, which lasts until next.
	length time.Duration
	next   time.Time
	// ended is closed when one of the nodes has finished. holder is set before.
	ended  chan struct{}
	holder string
}

// Turn is the result of waiting. It is also the answer to OpTurn.
type Turn struct {
	// Mine is true if the node may pull. Otherwise, another node has finished, and Holder may have the image now.
	Mine   bool   `json:"mine,omitempty"`
	Holder string `json:"holder,omitempty"`
}

// Take waits until it is the turn of r.Node, another node has finished, or ctx is done. The caller must call end,
// with the node that has the image now.
func (t *Turns) Take(ctx context.Context, r Request) (turn Turn, end func(holder string)) {
	// Nodes that use different tags get the same content, but those that use different repositories may not.
	key := Repository(r.Image) + "@" + r.Root.String() + " " + r.Platform
	for {
		f, wait := t.try(key, r.Node)
		if wait <= 0 {
			return Turn{Mine: true}, func(holder string) { t.end(key, f, r.Node, holder) }
		}
		select {
		case <-time.After(wait):
		case <-f.ended:
			return Turn{Holder: f.holder}, func(string) {}
		case <-ctx.Done():
			return Turn{}, func(string) {}
		}
	}
}

// try gives the node a turn, or returns how long it has to wait for one.
func (t *Turns) try(key, node string) (*flight, time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.flights[key]
	if f == nil {
		if t.flights == nil {
			t.flights = map[string]*flight{}
		}
		f = &flight{pulls: map[string]int{}, ended: make(chan struct{})}
		t.flights[key] = f
	}
	// The pulls of one node share their downloads, so they must not wait for each other here.
	if f.pulls[node] == 0 {
		if wait := time.Until(f.next); wait > 0 {
			return f, wait
		}
		f.length = max(firstTurn, 2*f.length)
		f.next = time.Now().Add(f.length)
	}
	f.pulls[node]++
	return f, 0
}

func (t *Turns) end(key string, f *flight, node, holder string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f.pulls[node]--; f.pulls[node] == 0 && t.flights[key] == f {
		delete(t.flights, key)
		f.holder = holder
		close(f.ended)
	}
}

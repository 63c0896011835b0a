package cluster

import (
	"context"
	"sync"
)

// coalescer lets concurrent callers share the result of one call. A caller that arrives during a
// call waits for the next one, because the result must not be older than its request.
type coalescer[T any] struct {
	mu      sync.Mutex
	running bool
	next    *coalescedCall[T]
}

type coalescedCall[T any] struct {
	done   chan struct{}
	result T
	err    error
}

// do returns the result of a call of ask that began after do was called.
func (c *coalescer[T]) do(ctx context.Context, ask func() (T, error)) (T, error) {
	c.mu.Lock()
	if c.next == nil {
		c.next = &coalescedCall[T]{done: make(chan struct{})}
	}
	mine := c.next
	if !c.running {
		c.running = true
		go c.run(ask)
	}
	c.mu.Unlock()
	select {
	case <-mine.done:
		return mine.result, mine.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// run calls ask until no caller is waiting.
func (c *coalescer[T]) run(ask func() (T, error)) {
	for {
		c.mu.Lock()
		current := c.next
		c.next = nil
		c.running = current != nil
		c.mu.Unlock()
		if current == nil {
			return
		}
		current.result, current.err = ask()
		close(current.done)
	}
}

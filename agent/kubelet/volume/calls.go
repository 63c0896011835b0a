package volume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// calls runs functions that may hang in the kernel or in a driver, for example because a file server
// does not answer.
type calls struct {
	mu      sync.Mutex
	running map[string]bool
	// hanging counts the functions that did not return in time, by namespace.
	hanging map[string]int
}

// maxHanging limits these functions. Each occupies a thread, and Go ends a process with 10,000 threads. Users could cause
// that with a file server that only answers at first.
const maxHanging = 100

// errRunning is returned while an earlier call with the same key has not returned.
var errRunning = errors.New("an earlier operation on this volume has not finished yet")

// returnGrace is how long a function may take to return after its context has ended.
const returnGrace = time.Second

// call runs fn and returns its result. If fn hangs, it returns soon after ctx has ended. Until fn
// returns, further calls with the same key fail. While too many functions hang for a namespace, all its calls fail; "" is for
// calls that must always be possible.
func call[T any](ctx context.Context, c *calls, namespace, key string, fn func(context.Context) (T, error)) (T, error) {
	var none T
	if err := c.begin(namespace, key); err != nil {
		return none, err
	}
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := fn(ctx)
		c.end(key)
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
	}
	select {
	case r := <-done:
		return r.value, r.err
	case <-time.After(returnGrace):
		c.countHanging(namespace, 1)
		go func() {
			<-done
			c.countHanging(namespace, -1)
		}()
		return none, fmt.Errorf("the operation is hung: %w", ctx.Err())
	}
}

func (c *calls) begin(namespace, key string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.running[key]:
		return errRunning
	case namespace != "" && c.hanging[namespace] >= maxHanging:
		return fmt.Errorf("%d operations on volumes of namespace %s are hung, probably because a file server is not responding", c.hanging[namespace], namespace)
	case c.running == nil:
		c.running, c.hanging = map[string]bool{}, map[string]int{}
	}
	c.running[key] = true
	return nil
}

func (c *calls) countHanging(namespace string, change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hanging[namespace] += change; c.hanging[namespace] == 0 {
		delete(c.hanging, namespace)
	}
}

func (c *calls) end(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, key)
}

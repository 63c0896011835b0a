package crd

import (
	"sync"
	"sync/atomic"
	"time"
)

// idleTime is how long a compiled schema is kept at least after its last use.
const idleTime = 5 * time.Minute

// cached holds a value while it is in use. It only has a timer while it holds one.
type cached[T any] struct {
	value  atomic.Pointer[T]
	used   atomic.Bool
	making sync.Mutex
}

// get returns the value, and calls make if there is none.
func (c *cached[T]) get(make func() (*T, error)) (*T, error) {
	if v := c.value.Load(); v != nil {
		if !c.used.Load() {
			c.used.Store(true)
		}
		return v, nil
	}
	c.making.Lock()
	defer c.making.Unlock()
	if v := c.value.Load(); v != nil {
		return v, nil
	}
	v, err := make()
	if err != nil {
		return nil, err
	}
	c.value.Store(v)
	time.AfterFunc(idleTime, c.expire)
	return v, nil
}

func (c *cached[T]) expire() {
	if c.used.Swap(false) {
		time.AfterFunc(idleTime, c.expire)
		return
	}
	c.value.Store(nil)
}

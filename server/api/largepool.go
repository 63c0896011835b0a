package api

import (
	"sync"
	"weak"
)

// largePool keeps large objects for reuse until the next garbage collection. A sync.Pool would create one for each
// processor, even for requests that follow each other.
type largePool[T any] struct {
	create func() *T

	mu   sync.Mutex
	free []weak.Pointer[T]
}

func (p *largePool[T]) get() *T {
	if v := p.take(); v != nil {
		return v
	}
	return p.create()
}

func (p *largePool[T]) take() (v *T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for v == nil && len(p.free) > 0 {
		last := len(p.free) - 1
		v, p.free = p.free[last].Value(), p.free[:last]
	}
	return v
}

func (p *largePool[T]) put(v *T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, weak.Make(v))
}

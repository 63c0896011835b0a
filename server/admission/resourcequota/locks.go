package resourcequota

import (
	"context"
	"sync"
)

// locks has a lock for each namespace that writes are waiting for.
type locks struct {
	mu   sync.Mutex
	held map[string]*lock
}

type lock struct {
	token chan struct{}
	// users counts the holder and those who wait.
	users int
}

// lock waits for the namespace's lock. unlock may be called several times.
func (l *locks) lock(ctx context.Context, namespace string) (unlock func(), err error) {
	l.mu.Lock()
	k := l.held[namespace]
	if k == nil {
		k = &lock{token: make(chan struct{}, 1)}
		l.held[namespace] = k
	}
	k.users++
	l.mu.Unlock()
	leave := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if k.users--; k.users == 0 {
			delete(l.held, namespace)
		}
	}
	select {
	case k.token <- struct{}{}:
		return sync.OnceFunc(func() { <-k.token; leave() }), nil
	case <-ctx.Done():
		leave()
		return nil, ctx.Err()
	}
}

package cluster

import (
	"context"
	"sync"
)

// watermark is a log index that only grows, and that can be waited for.
type watermark struct {
	mu    sync.Mutex
	index uint64
	// raised is closed when index grows. It is nil if nobody waits.
	raised chan struct{}
}

func (w *watermark) raise(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index = max(w.index, index)
	if w.raised != nil {
		close(w.raised)
		w.raised = nil
	}
}

// wait returns nil when the watermark has reached index, or ctx's error.
func (w *watermark) wait(ctx context.Context, index uint64) error {
	for raised := w.below(index); raised != nil; raised = w.below(index) {
		select {
		case <-raised:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// below returns nil if the watermark has reached index, and otherwise a channel that is closed when it may have.
func (w *watermark) below(index uint64) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.index >= index {
		return nil
	}
	if w.raised == nil {
		w.raised = make(chan struct{})
	}
	return w.raised
}

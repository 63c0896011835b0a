package fsm

import (
	"log/slog"
	"sync"

	"skiff/internal/chans"
)

// flusher writes frozen tables to the state file, concurrently with the applier.
type flusher struct {
	backend *backend
	logger  *slog.Logger
	done    sync.WaitGroup

	mu   sync.Mutex
	idle *sync.Cond
	// kick wakes the writer. It is nil when the flusher is stopped.
	kick chan struct{}
	// busy is set until the frozen table, which ends at pos, has been written.
	busy bool
	pos  position
	err  error
	// rewriteRequest, if not nil, requests a rewrite of the file after the next table.
	rewriteRequest *rewriteRequest
	// replaced counts the files that were replaced by a rewrite and are still being read.
	replaced sync.WaitGroup
}

func (f *flusher) start(back *backend, logger *slog.Logger) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.backend, f.logger = back, logger
	f.idle = sync.NewCond(&f.mu)
	f.busy, f.err = false, nil
	kick := make(chan struct{}, 1)
	f.kick = kick
	f.done.Go(func() {
		for range kick {
			f.write()
		}
	})
}

func (f *flusher) write() {
	f.mu.Lock()
	pos, busy, failed := f.pos, f.busy, f.err != nil
	f.mu.Unlock()
	if !busy {
		return
	}
	err := f.backend.flush(pos)
	if err == nil {
		f.rewrite()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.busy, f.err = err != nil, err
	f.idle.Broadcast()
	if err != nil && !failed {
		f.logger.Warn("cannot write the store's state file; retrying with the next write", "err", err)
	}
}

// begin passes the active table, which ends at pos, to the writer. It returns false if the previous
// table has not been written yet.
func (f *flusher) begin(pos position) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.busy || !f.backend.freeze() {
		return false
	}
	f.busy, f.pos = true, pos
	f.wake()
	return true
}

func (f *flusher) wake() {
	chans.Notify(f.kick)
}

// wait waits until the last table was written, or writing it has failed.
func (f *flusher) wait() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.busy && f.err == nil {
		f.idle.Wait()
	}
}

// check returns the error of the last write, and makes the writer retry.
func (f *flusher) check() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		f.wake()
	}
	return f.err
}

// stop stops the writer.
func (f *flusher) stop() {
	f.mu.Lock()
	close(f.kick)
	f.kick = nil
	f.mu.Unlock()
	f.done.Wait()
}

// unfinished returns the position of a table that could not be written.
func (f *flusher) unfinished() (position, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pos, f.busy
}

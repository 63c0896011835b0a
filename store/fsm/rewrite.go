package fsm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"skiff/internal/files/atomicfile"
)

// rewriteRequest asks the flusher to rewrite the state file.
type rewriteRequest struct {
	path string
	done chan error
}

// Rewrite replaces the state file with one that only contains the current state, because a bbolt
// file keeps deleted and overwritten values until their pages are reused. snapshot must take a raft
// snapshot; the new file has its state. The old file is closed after its last reader. Entries are
// applied during the rewrite.
func (f *FSM) Rewrite(ctx context.Context, snapshot func() error) error {
	r := &rewriteRequest{path: f.statePath(), done: make(chan error, 1)}
	f.flusher.requestRewrite(r)
	defer f.flusher.requestRewrite(nil)
	if err := snapshot(); err != nil {
		return err
	}
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *flusher) requestRewrite(r *rewriteRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rewriteRequest = r
}

// waitBeforeRewrite waits for the last flush if a rewrite was requested. The next flush then starts
// immediately, so that the new file has everything that was applied.
func (f *flusher) waitBeforeRewrite() {
	f.mu.Lock()
	asked := f.rewriteRequest != nil
	f.mu.Unlock()
	if asked {
		f.wait()
	}
}

// rewrite rewrites the state file if requested. Only the writer calls it.
func (f *flusher) rewrite() {
	f.mu.Lock()
	r := f.rewriteRequest
	f.rewriteRequest = nil
	f.mu.Unlock()
	if r == nil {
		return
	}
	old, err := f.backend.rewrite(r.path)
	if err == nil {
		f.replaced.Go(func() {
			if err := old.Close(); err != nil {
				f.logger.Warn("cannot close the former state file", "err", err)
			}
		})
	}
	r.done <- err
}

// rewriteTxnSize limits the memory for copying the state file.
const rewriteTxnSize = 1 << 20

// rewrite copies the contents of the file to a new one, and replaces the file with it. It returns
// the old file, which may still be in use.
func (b *backend) rewrite(path string) (old *bbolt.DB, err error) {
	next := path + ".next"
	if err := os.RemoveAll(next); err != nil {
		return nil, err
	}
	db, err := openFile(next)
	if err != nil {
		return nil, err
	}
	if err = bbolt.Compact(db, b.db, rewriteTxnSize); err == nil {
		err = os.Rename(next, path)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("rewrite the state file %s: %w", path, err), db.Close(), os.RemoveAll(next))
	}
	b.mu.Lock()
	old, b.db = b.db, db
	b.flushes++
	b.mu.Unlock()
	return old, atomicfile.SyncDir(filepath.Dir(path))
}

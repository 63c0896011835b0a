package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"skiff/internal/chans"
)

// snapshotTrigger counts the changes since the last snapshot, and signals when the next one is due.
type snapshotTrigger struct {
	entries, bytes       atomic.Int64
	maxEntries, maxBytes int64
	signal               chan struct{}
}

// init starts with the changes before the start: the state is at index applied, the last snapshot
// at index snapshot, and the log has logged bytes after it.
func (s *snapshotTrigger) init(cfg Config, applied, snapshot, logged uint64) {
	s.maxEntries, s.maxBytes = int64(cfg.SnapshotEntries), snapshotBytes
	if applied > snapshot {
		s.entries.Store(int64(applied - snapshot))
		s.bytes.Store(int64(logged))
	}
	s.signal = make(chan struct{}, 1)
}

// add counts a batch; state is the size of the state file in bytes.
func (s *snapshotTrigger) add(entries, bytes int, state func() int64) {
	e, b := s.entries.Add(int64(entries)), s.bytes.Add(int64(bytes))
	if e < s.maxEntries && b < s.maxBytes {
		return
	}
	// A large state gets fewer snapshots, within limits: replaying the log at a start is cheap,
	// while writing wears out the disk.
	stretch := min(8, max(1, state()/s.maxBytes*2))
	if e < s.maxEntries*stretch && b < s.maxBytes*stretch {
		return
	}
	s.entries.Store(0)
	s.bytes.Store(0)
	chans.Notify(s.signal)
}

// applied is called by the state machine after each batch.
func (s *Store) applied(entries, bytes int) {
	s.readable.raise(s.fsm.Applied())
	s.metrics.applied(entries)
	s.snapshotTrigger.add(entries, bytes, s.fsm.Size)
	if s.reserve.count(&s.reserve.applied, bytes) {
		chans.Notify(s.reserve.due)
	}
	s.raftLog.StageCommitIndex(s.fsm.Applied())
}

// takeSnapshots makes raft take a snapshot and truncate its log when one is due.
func (s *Store) takeSnapshots(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.snapshotTrigger.signal:
		}
		// Raft logs the error. The log grows until the next snapshot.
		_ = s.raft.Snapshot().Error()
		chans.Notify(s.reserve.due)
	}
}

// compactPeriodically drops history when it is one to two intervals old. Each server does so
// independently.
func (s *Store) compactPeriodically(ctx context.Context) {
	ticker := time.NewTicker(compactInterval)
	defer ticker.Stop()
	last := s.Revision()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			s.fsm.State().Compact(last)
			last = s.Revision()
		}
	}
}

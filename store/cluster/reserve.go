package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
	"skiff/store"
	"skiff/store/fsm"
	"skiff/store/prealloc"
)

// spareJournals is the log's part of the reserve: one journal to go on with, and one for deletions.
const spareJournals = 2

// reserve is the disk space that the store's files own beyond their contents: spare journals, room for two snapshots,
// and room at the end of the state file. It is replenished as it is used. When that fails, the disk counts as full. The
// store then goes on in the space that it has, for as long as it takes, but the state may hardly grow.
// docs/internals/adr/0058-a-full-disk.md gives the reasons.
type reserve struct {
	// unit is the size of a journal in bytes. All other amounts follow from it.
	unit int64
	// full is set while the reserve cannot be replenished.
	full atomic.Bool
	// proposed and applied count the bytes of entries since it was replenished.
	proposed, applied atomic.Int64
	// due wakes keepReserve.
	due chan struct{}

	// mu is held while the disk is full and an entry is appended, so that each finds what the last one has left.
	mu     sync.Mutex
	growth growth
	// failedAt is the index at which a snapshot has last failed to free journals.
	failedAt uint64
}

// count adds bytes to a counter, and reports whether it is time to replenish the reserve.
func (r *reserve) count(counter *atomic.Int64, bytes int) bool {
	if counter.Add(int64(bytes)) < r.unit/16 {
		return false
	}
	counter.Store(0)
	return true
}

// replenish allocates what the reserve lacks, with room for an entry of this size. It returns an error if the disk is
// full, or if the state file cannot be written for another reason.
func (s *Store) replenish(entry int) error {
	r := &s.reserve
	if r.full.Load() {
		_ = s.fsm.State().Measure() // without it, more space is reserved
	}
	margin, step := r.unit+int64(entry), r.unit/4
	roundUp := func(n int64) int64 { return (n + step - 1) / step * step }
	errs := []error{s.raftLog.Reserve(), s.snapshots.Reserve(roundUp(s.fsm.MaxSnapshotSize() + margin)), s.fsm.Reserve(roundUp(s.fsm.Size() + s.fsm.Unflushed() + margin))}
	// Other errors do no harm until the files are written.
	err := cmp.Or(append(slices.DeleteFunc(errs, func(err error) bool { return !prealloc.IsFull(err) }), s.fsm.CheckWritable())...)
	if err == nil && r.full.Load() { // what the store needs goes up and down, which does not make the disk any emptier
		err = s.raftLog.Probe()
	}
	if full := err != nil; !r.full.CompareAndSwap(!full, full) {
		return err
	}
	switch {
	case err == nil:
		s.log.Info("the store's disk is working again")
		chans.Notify(s.snapshotTrigger.signal) // earlier versions cannot read a snapshot in a file that was reused
	case prealloc.IsFull(err):
		s.log.Error("the store's disk is full: objects can be changed and deleted, but only a few can be added", "err", err)
	default:
		s.log.Error("the store refuses writes", "err", err)
	}
	s.health.wake() // so that another server leads
	return err
}

// diskFull reports whether this server's disk is still full.
func (s *Store) diskFull() bool { return s.reserve.full.Load() && s.replenish(0) != nil }

// keepReserve replenishes the reserve as entries are applied, until ctx ends. On a full disk, it frees journals instead.
func (s *Store) keepReserve(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.reserve.due:
		}
		full := s.replenish(0) != nil
		s.reserve.mu.Lock()
		if !full {
			s.reserve.growth = growth{}
		} else if _, used, _ := s.raftLog.Tail(); used > 0.5 { // by now, the followers have the journals before
			s.freeJournals()
		}
		s.reserve.mu.Unlock()
	}
}

// freeJournals takes a snapshot, after which the log only needs its last journal. The caller holds reserve.mu.
func (s *Store) freeJournals() {
	entries, _, older := s.raftLog.Tail()
	if !older || s.reserve.failedAt == s.fsm.Applied() || !s.purgeMu.TryLock() {
		return
	}
	defer s.purgeMu.Unlock()
	defer s.keepTrailingLogs(s.cfg.TrailingLogs)
	s.keepTrailingLogs(min(entries, s.cfg.TrailingLogs))
	if s.raft.Snapshot().Error() != nil { // raft logs the error
		s.reserve.failedAt = s.fsm.Applied()
	}
}

// keepTrailingLogs sets how many entries raft keeps behind a snapshot. The caller holds purgeMu.
func (s *Store) keepTrailingLogs(n int) {
	if err := s.reconfigure(func(rc *raft.ReloadableConfig) { rc.TrailingLogs = uint64(n) }); err != nil {
		s.log.Warn("cannot set how many entries raft keeps for followers", "err", err)
	}
}

// appendChecked appends an entry to the log, if this server leads and has room for it. frees is true if the entry comes
// from a context of store.WithReserve.
func (s *Store) appendChecked(entry []byte, frees bool) ([]fsm.Result, error) {
	r := &s.reserve
	var err error
	if r.count(&r.proposed, len(entry)) || r.full.Load() {
		err = s.replenish(len(entry))
	}
	switch {
	case err == nil:
		return s.appendEntry(entry)
	case !prealloc.IsFull(err) && !frees:
		return nil, storageError(err)
	}
	command, err := fsm.Decode(entry)
	if err != nil {
		return nil, err
	}
	if len(command.Txns) > 1 {
		return nil, store.ErrNoSpace // each is submitted again, and judged by itself
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := change{frees: frees}
	for _, ops := range command.Txns {
		c.add(ops, s.sizeOf)
	}
	if err := r.growth.admit(c, r.unit); err != nil {
		return nil, err
	}
	if err := s.makeRoom(len(entry), c); err != nil {
		return nil, err
	}
	results, err := s.appendEntry(entry)
	if len(results) == 1 && results[0].Err == nil {
		r.growth.add(c)
	}
	return results, err
}

// sizeOf returns the bytes that a key and its value take, 0 if it does not exist.
func (s *Store) sizeOf(key string) int {
	item, _, err := s.fsm.State().Get(key, 0)
	if err != nil {
		return 0
	}
	return fsm.SizeOf(&store.Op{Key: key, Value: item.Value})
}

// makeRoom returns an error unless the log and the memory have room for an entry of this size. If snapshots fail, the
// end of the log is left to what leads to deletions, then to deletions, and last to raft's elections.
func (s *Store) makeRoom(size int, c change) error {
	kept := s.reserve.unit / 2
	switch {
	case !c.writes:
		kept /= 16
	case c.frees:
		kept /= 2
	case s.fsm.Backlogged():
		return fmt.Errorf("%w: the state file cannot be written", store.ErrNoSpace)
	}
	if s.raftLog.RoomAfter(int64(size)) < kept {
		s.freeJournals()
	}
	if s.raftLog.RoomAfter(int64(size)) < kept {
		return store.ErrNoSpace
	}
	return nil
}

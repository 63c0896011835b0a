package mvcc

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"skiff/store"
)

// State is the state of one replica.
type State struct {
	history *history
	indexes indexes

	// mu makes changes of the backend and the revision atomic for readers. It is never held during
	// I/O.
	mu       sync.Mutex
	backend  Backend
	revision int64
	// size is the bytes of all items if sizeKnown is set, and otherwise by how many they have grown.
	size      int64
	sizeKnown bool
}

// NewState returns a state whose latest values are in backend and whose last change had the given
// revision. It has no earlier history.
func NewState(backend Backend, revision int64, limits Limits) *State {
	return &State{backend: backend, revision: revision, history: newHistory(revision, limits)}
}

// Apply performs ops as described in store.Store. Only the applier calls it. The error is a
// *store.ConflictError, an error of CheckOps, or one of the backend; after an error, nothing has
// changed. EndBatch notifies the watchers.
func (s *State) Apply(ops []store.Op) ([]int64, error) {
	events, revisions, err := s.plan(ops)
	if err != nil || len(events) == 0 {
		return revisions, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range events {
		if e.Value == nil {
			s.backend.Delete(e.Key)
		} else {
			s.backend.Put(store.Item{Key: e.Key, Value: e.Value, Revision: e.Revision})
		}
		s.size += sizeOf(len(e.Key), len(e.Value), e.Value != nil) - sizeOf(len(e.Key), len(e.Prev), e.PrevRevision != 0)
	}
	s.revision = events[len(events)-1].Revision
	s.history.add(events, s.revision)
	return revisions, nil
}

// plan checks the expected revisions, and returns the events for ops.
func (s *State) plan(ops []store.Op) ([]*store.Event, []int64, error) {
	if err := CheckOps(ops); err != nil {
		return nil, nil, err
	}
	revisions := make([]int64, len(ops))
	events := make([]*store.Event, 0, len(ops))
	revision := s.revision
	for i, op := range ops {
		current, found, err := s.backend.Current(op.Key)
		if err != nil {
			return nil, nil, &backendError{key: op.Key, err: err}
		}
		if op.Expect != store.AnyRevision && op.Expect != current.Revision {
			current.Key = op.Key
			return nil, nil, &store.ConflictError{Op: i, Current: current}
		}
		if !found && op.Value == nil {
			continue
		}
		revision++
		revisions[i] = revision
		events = append(events, &store.Event{
			Key: op.Key, Value: op.Value, Revision: revision,
			Prev: current.Value, PrevRevision: current.Revision,
		})
	}
	return events, revisions, nil
}

// EndBatch notifies the watchers of everything that has changed since the last call.
func (s *State) EndBatch() {
	s.backend.EndBatch()
	s.history.wake()
}

// Advance moves the revision to at least revision, without an event, and drops the earlier history.
// Clients that have seen revisions which this state never had must list everything again.
func (s *State) Advance(revision int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if revision > s.revision {
		s.revision = revision
		s.history.advance(revision)
	}
}

// Reset replaces everything with the contents of backend at revision. All watchers get
// ErrCompacted.
func (s *State) Reset(backend Backend, revision int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backend, s.revision, s.sizeKnown = backend, revision, false
	s.history.reset(revision)
}

// Compact drops the history up to and including revision, and the indexes that no list has used
// since the last call.
func (s *State) Compact(revision int64) {
	s.history.compact(revision)
	s.indexes.dropUnused()
}

// Close ends all watchers with ErrClosed.
func (s *State) Close() { s.history.close() }

// Revision returns the revision of the last change.
func (s *State) Revision() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.revision
}

// HistorySize returns the number and the size in bytes of the kept events.
func (s *State) HistorySize() (events, bytes int) {
	s.history.mu.RLock()
	defer s.history.mu.RUnlock()
	all, reserve := s.history.all, &s.history.reserve
	return len(all.events) + len(reserve.events), all.bytes + reserve.bytes
}

// Wait blocks until the state has reached revision, or ctx ends.
func (s *State) Wait(ctx context.Context, revision int64) error {
	return s.history.wait(ctx, revision)
}

// Watch implements store.Store.
func (s *State) Watch(prefix string, after int64) (store.Watcher, error) {
	return s.history.watch(prefix, after)
}

// View returns the contents and their revision. The view must be closed.
func (s *State) View() (View, int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, err := s.backend.View()
	return v, s.revision, err
}

// CheckOps returns an error if ops is not a valid transaction.
func CheckOps(ops []store.Op) error {
	for i := range ops {
		if ops[i].Key == "" {
			return fmt.Errorf("operation %d: key is empty", i)
		}
		if ops[i].Expect < store.AnyRevision {
			return fmt.Errorf("operation %d: key %q: expected revision %d is negative", i, ops[i].Key, ops[i].Expect)
		}
	}
	if len(ops) < 2 {
		return nil
	}
	seen := make(map[string]struct{}, len(ops))
	for i := range ops {
		if _, dup := seen[ops[i].Key]; dup {
			return fmt.Errorf("operation %d: key %q is changed twice in one transaction", i, ops[i].Key)
		}
		seen[ops[i].Key] = struct{}{}
	}
	return nil
}

// backendError is an error of the backend. The outcome of the transaction is unknown.
type backendError struct {
	key string
	err error
}

func (b *backendError) Error() string { return fmt.Sprintf("read %q: %v", b.key, b.err) }
func (b *backendError) Unwrap() error { return b.err }

// IsBackendError reports whether Apply failed because of the backend.
func IsBackendError(err error) bool {
	var b *backendError
	return errors.As(err, &b)
}

// Package store defines the API server's interface to the cluster's state: keys with values,
// revisions, conditional transactions and watches.
//
// The implementations are store/mvcc (the state of one replica, in memory), store/cluster (mvcc,
// replicated by a Raft log) and store/etcd (mvcc, replicated by an external etcd).
// store/storetest contains the test suite for all implementations.
//
// # Keys, values and revisions
//
// A key is resource.group/namespace/name (resource/namespace/name for the core group, and no
// namespace part for cluster-scoped resources). Values are opaque. Every changed key consumes one
// revision: a transaction that changes three keys advances the store's revision by three, in the
// order of its operations. Revisions start at 1, never decrease and are never reused, not even
// after a power cut that lost volatile changes (see Op.Volatile).
package store

import (
	"context"
	"sync"
	"time"
)

// Item is a key at some revision.
type Item struct {
	Key string
	// Value is immutable, because readers share it. It stays valid.
	Value []byte
	// Revision is the revision of the change that wrote this value.
	Revision int64
}

// ReadOptions selects the state for a read.
type ReadOptions struct {
	// Revision selects the state at exactly this revision, 0 the latest. The error is ErrCompacted
	// if that state is no longer kept, and ErrFutureRevision if the store has not reached it.
	Revision int64
	// MinRevision makes the read wait until the local state has reached it.
	MinRevision int64
	// Stale allows a read from local state that was not confirmed by a majority.
	Stale bool
}

// ListOptions selects the items of a List.
type ListOptions struct {
	ReadOptions
	// From is the first key (inclusive) to return, "" for the prefix's first.
	From string
	// Limit is the maximum number of items, 0 for all.
	Limit int
	// MaxBytes ends a list after the item with which the total size of the values reaches it, 0 for
	// no limit. Encrypted values count with their encrypted size.
	MaxBytes int
	// Afford, if not nil, gets that total after each item. If it returns false, the list ends as it does with MaxBytes.
	Afford func(bytes int) bool
	// Filter, if not nil, excludes the items for which it returns false. It is called before an
	// item is copied, and must not keep key and value.
	Filter func(key string, value []byte, revision int64) bool
	// Lean says that Filter has no use for an object's managed fields. It may then get values without them, which is faster.
	Lean bool
	// Field, if not nil, says that Filter excludes all items whose field has another value. The store
	// may then find the others in an index.
	Field *Field
	// Buffer is memory that the store may overwrite with the items' values, up to its capacity.
	Buffer []byte
}

// Field is a part of the items' values, and the value that a list asks for.
type Field struct {
	// Name identifies Read among the lists of a prefix.
	Name string
	// Read returns the field of an item, or false if the item cannot be read. It must not keep key and
	// value, but its result may share their memory. The value may lack an object's managed fields.
	Read  func(key string, value []byte) (string, bool)
	Value string
}

// ListResult is one part of a list, sorted by key.
type ListResult struct {
	Items []Item
	// Revision is the revision at which the whole list was read.
	Revision int64
	// More reports whether keys with the prefix follow the last item. With a Field, those with other
	// values may not count.
	More bool
	// Remaining is the exact number of keys that follow the last item, 0 with a Filter.
	Remaining int64
}

// AnyRevision is the Op.Expect of an operation without a condition.
const AnyRevision int64 = -1

// Op is one change of a transaction.
type Op struct {
	Key string
	// Value replaces the key's value; nil deletes the key.
	Value []byte
	// Expect is the revision that the key must be at: AnyRevision for any,
	// 0 for a key that must not exist.
	Expect int64
	// Volatile marks a change that may be lost by a power cut, but not by a crash of the process:
	// lease renewals, events, node heartbeats. It does not need an fsync. A later non-volatile
	// change makes all earlier changes durable.
	Volatile bool
	// Patient marks a volatile change that may wait for up to Patience, if it has to be synced all the same. It then
	// shares that sync with others. It only counts in the first operation of a transaction.
	Patient bool
}

// MaxVolatileAge is how old a volatile change can be that a power cut undoes.
const MaxVolatileAge = 6 * time.Minute

// Patience is the longest wait of an Op that is Patient.
const Patience = time.Second

// Event is one change, as a watcher sees it. Watchers share events, so they must not be modified.
type Event struct {
	Key string
	// Value is the new value, nil if the key was deleted.
	Value []byte
	// Prev is the previous value, nil if the key did not exist.
	Prev []byte
	// Revision is the revision of this change.
	Revision int64
	// PrevRevision is the revision of Prev, 0 if the key did not exist.
	PrevRevision int64

	once sync.Once
	memo any
}

// Memo returns the result of make from the first call of Memo on this event. The watchers of a
// resource use it to share one decoded object.
func (e *Event) Memo(make func() any) any {
	e.once.Do(func() { e.memo = make() })
	return e.memo
}

// Batch is a list of events in the order of their revisions.
type Batch struct {
	Events []*Event
	// Revision is the revision up to which the watcher has seen all matching events. It can be
	// greater than the revision of the last event.
	Revision int64
}

// Watcher is a cursor over the changes of keys with a prefix. It has no buffer: a watcher that
// falls behind the kept history gets ErrCompacted.
type Watcher interface {
	// Next waits for at least one event. It returns ctx's error if ctx ends first.
	Next(ctx context.Context) (Batch, error)
	// Poll is like Next, but does not wait. If there are no events, it returns a channel that is
	// closed when there may be some.
	Poll() (Batch, <-chan struct{}, error)
	// Progress returns the revision up to which Next has returned every event, without waiting. It
	// advances even if no events match.
	Progress() int64
	// Close releases the cursor. After that, Next returns ErrClosed.
	Close()
}

// Store is the cluster's state. It is safe for concurrent use.
type Store interface {
	// Get returns the item at key, or ErrNotFound. The second result is the
	// revision of the state that was read.
	Get(ctx context.Context, key string, opts ReadOptions) (Item, int64, error)
	// List returns the items whose keys start with prefix.
	List(ctx context.Context, prefix string, opts ListOptions) (ListResult, error)
	// Count returns the number of keys that start with prefix.
	Count(ctx context.Context, prefix string) (int64, error)
	// Txn applies all of ops, or none, and then returns a *ConflictError for the first one whose
	// Expect does not match. The result has the revision of each op, in order; deleting a missing
	// key with AnyRevision changes nothing and has revision 0. If the error is nil, the change is
	// on the disks of a majority (except for Op.Volatile), and visible to every later read and
	// watch. ErrUnknownOutcome means that the change may or may not take effect.
	Txn(ctx context.Context, ops ...Op) ([]int64, error)
	// Watch returns a cursor over the changes of keys with prefix whose revision is greater than
	// after; 0 starts at the oldest change that is kept. The error is ErrCompacted if some of the
	// changes are no longer kept, and ErrFutureRevision if the store has not reached after.
	Watch(prefix string, after int64) (Watcher, error)
	// Revision returns the revision of the local state, without waiting.
	Revision() int64
	// Compact drops the history up to and including revision.
	Compact(ctx context.Context, revision int64) error
}

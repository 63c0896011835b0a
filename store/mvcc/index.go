package mvcc

import (
	"hash/maphash"
	"sync"

	"github.com/google/btree"

	"skiff/store"
)

// minIndexed is the number of keys below which a scan is too fast to be worth an index.
const minIndexed = 1000

// indexes are the indexes of a State. Writes do not maintain them: a list builds the one that it
// needs, later lists bring it up to date from the history, and it is dropped when lists stop.
type indexes struct {
	mu  sync.Mutex
	all map[indexID]*index
}

// indexID identifies an index. Each prefix has its own, so that a list never causes more work than
// one scan of the keys that it may read.
type indexID struct{ prefix, field string }

// index maps the values of a field to keys, at one revision.
type index struct {
	// used is set if a list has asked for the index since the last compaction. It is guarded by
	// indexes.mu.
	used bool

	// mu is held during updates, so that concurrent lists share one scan.
	mu sync.Mutex
	// entries is nil until the index is built.
	entries  *btree.BTreeG[entry]
	seed     maphash.Seed
	revision int64
	// resets is the number of times that the state had been replaced when the index was built.
	resets int
}

// entry has only the hash of a field's value, which bounds its size. Collisions do no harm, because
// lists filter the items.
type entry struct {
	hash uint64
	key  string
}

func (a entry) less(b entry) bool { return a.hash < b.hash || a.hash == b.hash && a.key < b.key }

// get returns an index. If there is none, it returns a new one if create is set, and else nil.
func (x *indexes) get(id indexID, create bool) *index {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all[id] == nil {
		if !create {
			return nil
		}
		if x.all == nil {
			x.all = map[indexID]*index{}
		}
		x.all[id] = &index{seed: maphash.MakeSeed()}
	}
	x.all[id].used = true
	return x.all[id]
}

// dropUnused drops the indexes that no list has asked for since the last call.
func (x *indexes) dropUnused() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, idx := range x.all {
		if !idx.used {
			delete(x.all, id)
		}
		idx.used = false
	}
}

// viewFor is like View, but Ascend may skip the items with the prefix that lack the field's value.
func (s *State) viewFor(prefix string, field *store.Field) (View, int64, error) {
	if field == nil {
		return s.View()
	}
	id := indexID{prefix, field.Name}
	idx := s.indexes.get(id, false)
	if idx == nil {
		v, at, err := s.View()
		if err != nil || !hasKeys(v, prefix, minIndexed) {
			return v, at, err
		}
		v.Close()
		idx = s.indexes.get(id, true)
	}
	// The view is taken under the lock, so it is never older than the index.
	idx.mu.Lock()
	defer idx.mu.Unlock()
	resets := s.history.resetCount()
	v, at, err := s.View()
	if err != nil {
		return nil, 0, err
	}
	if !idx.catchUp(s.history, prefix, field, at) && !idx.build(v, prefix, field) {
		return v, at, nil // the filter reports the value that cannot be read
	}
	idx.revision, idx.resets = at, resets
	return narrowed{View: v, entries: idx.entries.Clone(), hash: maphash.String(idx.seed, field.Value)}, at, nil
}

// hasKeys reports whether at least n keys have the prefix.
func hasKeys(v View, prefix string, n int) bool {
	v.Ascend(prefix, PrefixEnd(prefix), func(Borrowed) bool { n--; return n > 0 })
	return n <= 0
}

// build fills the index from a view, and reports whether all values could be read.
func (x *index) build(v View, prefix string, field *store.Field) bool {
	x.entries = nil
	entries, ok := btree.NewG(tableDegree, entry.less), true
	v.Ascend(prefix, PrefixEnd(prefix), func(b Borrowed) bool {
		var e entry
		if e, ok = x.entry(field, b.keyString(), b.lean()); ok {
			entries.ReplaceOrInsert(e)
		}
		return ok
	})
	if ok {
		x.entries = entries
	}
	return ok
}

// catchUp applies the changes up to revision. If it returns false, the index must be built again.
func (x *index) catchUp(h *history, prefix string, field *store.Field, revision int64) bool {
	if x.entries == nil {
		return false
	}
	events, ok := h.between(prefix, x.revision, revision, x.resets)
	if !ok {
		return false
	}
	for _, e := range events {
		if e.Prev != nil {
			old, ok := x.entry(field, e.Key, e.Prev)
			if !ok {
				return false
			}
			x.entries.Delete(old)
		}
		if e.Value != nil {
			now, ok := x.entry(field, e.Key, e.Value)
			if !ok {
				return false
			}
			x.entries.ReplaceOrInsert(now)
		}
	}
	return true
}

func (x *index) entry(field *store.Field, key string, value []byte) (entry, bool) {
	got, ok := field.Read(key, value)
	return entry{maphash.String(x.seed, got), key}, ok
}

// narrowed is a view whose Ascend visits only the keys that an index has under one hash.
type narrowed struct {
	View
	entries *btree.BTreeG[entry]
	hash    uint64
}

// Ascend implements View.
func (n narrowed) Ascend(from, end string, fn func(Borrowed) bool) {
	var item store.Item
	n.entries.AscendGreaterOrEqual(entry{n.hash, from}, func(e entry) bool {
		if e.hash != n.hash || end != "" && e.key >= end {
			return false
		}
		var ok bool
		item, ok = n.Get(e.key)
		return !ok || fn(Borrowed{Item: &item})
	})
}

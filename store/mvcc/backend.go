package mvcc

import (
	"skiff/store"
	"skiff/store/packed"
)

// Backend stores the latest value of every key. Only the applier calls Current, Put, Delete and
// EndBatch. State serializes calls of Put, Delete and View.
type Backend interface {
	// Current returns the item at key after all changes so far. Its value stays valid.
	Current(key string) (store.Item, bool, error)
	// Put replaces the item at item.Key.
	Put(item store.Item)
	// Delete removes an existing key.
	Delete(key string)
	// View returns the current contents. It does not show later changes.
	View() (View, error)
	// EndBatch ends a batch of changes. Current is not called again before the next one.
	EndBatch()
}

// View is an immutable snapshot of a Backend. It must be closed.
type View interface {
	// Get returns the item at key. Its value stays valid.
	Get(key string) (store.Item, bool)
	// Ascend calls fn for the items with from <= key < end, in the order of their keys, until fn
	// returns false. An empty end means no limit. If the item is borrowed, its key and value are
	// only valid during the call.
	Ascend(from, end string, fn func(Borrowed) bool)
	Close()
}

// Borrowed is an item whose key and value are only valid during a callback.
type Borrowed struct {
	Key []byte
	// Stored is the value, or its packed.Value if Packed is true.
	Stored   []byte
	Packed   bool
	Revision int64
	// Item is set instead of the other fields if the item stays valid.
	Item *store.Item
}

// Len returns the size of the value in bytes.
func (b *Borrowed) Len() int {
	if b.Packed {
		return packed.Value(b.Stored).Len()
	}
	return len(b.lean())
}

// AppendValue appends the value.
func (b *Borrowed) AppendValue(dst []byte) []byte {
	if b.Packed {
		return packed.Value(b.Stored).AppendTo(dst)
	}
	return append(dst, b.lean()...)
}

// lean returns the value without copying it, and so without its managed fields if these are packed.
func (b *Borrowed) lean() []byte {
	switch {
	case b.Item != nil:
		return b.Item.Value
	case b.Packed:
		return packed.Value(b.Stored).Lean()
	}
	return b.Stored
}

// keyString returns a copy of the key.
func (b *Borrowed) keyString() string {
	if b.Item != nil {
		return b.Item.Key
	}
	return string(b.Key)
}

// PrefixEnd returns the first key after all keys that start with prefix, or "" if there is none.
func PrefixEnd(prefix string) string {
	b := []byte(prefix)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] < 0xff {
			b[i]++
			return string(b[:i+1])
		}
	}
	return ""
}

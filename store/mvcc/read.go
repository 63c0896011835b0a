package mvcc

import (
	"strings"
	"unsafe"

	"skiff/store"
)

// Get returns the item at key from local state; see store.Store.
func (s *State) Get(key string, revision int64) (store.Item, int64, error) {
	v, at, err := s.View()
	if err != nil {
		return store.Item{}, 0, err
	}
	defer v.Close()
	if revision > at {
		return store.Item{}, at, store.ErrFutureRevision
	}
	item, ok := v.Get(key)
	if revision != 0 && revision != at {
		at = revision
		undo, err := s.history.undo(key, revision)
		if err != nil {
			return store.Item{}, at, err
		}
		if len(undo) > 0 && undo[0].Key == key {
			item, ok = before(undo[0])
		}
	}
	if !ok {
		return store.Item{}, at, store.ErrNotFound
	}
	return item, at, nil
}

func before(e *store.Event) (store.Item, bool) {
	return store.Item{Key: e.Key, Value: e.Prev, Revision: e.PrevRevision}, e.Prev != nil
}

// List returns the items with the prefix from local state; see store.Store.
func (s *State) List(prefix string, opts store.ListOptions) (store.ListResult, error) {
	v, at, err := s.viewFor(prefix, opts.Field)
	if err != nil {
		return store.ListResult{}, err
	}
	defer v.Close()
	var undo []*store.Event
	if opts.Revision != 0 {
		if undo, err = s.history.undo(prefix, opts.Revision); err != nil {
			return store.ListResult{}, err
		}
		at = opts.Revision
	}
	from := max(prefix, opts.From)
	c := collector{limit: opts.Limit, maxBytes: opts.MaxBytes, afford: opts.Afford, filter: opts.Filter, lean: opts.Lean, undo: undo, arena: arena{buf: opts.Buffer[:0]}}
	for len(c.undo) > 0 && c.undo[0].Key < from {
		c.undo = c.undo[1:]
	}
	v.Ascend(from, PrefixEnd(prefix), c.visit)
	c.before("")
	result := store.ListResult{Items: c.items, Revision: at, More: c.remaining > 0}
	if opts.Filter == nil {
		result.Remaining = c.remaining
	}
	return result, nil
}

// Count returns the number of keys with the prefix.
func (s *State) Count(prefix string) (int64, error) {
	v, _, err := s.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	var n int64
	v.Ascend(prefix, PrefixEnd(prefix), func(Borrowed) bool { n++; return true })
	return n, nil
}

// collector collects the items of a list: the items of a view, with the changes in undo reverted.
type collector struct {
	limit     int
	maxBytes  int
	afford    func(bytes int) bool
	bytes     int // of the items' values
	filter    func(key string, value []byte, revision int64) bool
	lean      bool
	unpacked  []byte // the filter's last value
	undo      []*store.Event
	items     []store.Item
	remaining int64
	arena     arena
}

func (c *collector) full() bool {
	return c.limit > 0 && len(c.items) >= c.limit || c.maxBytes > 0 && c.bytes >= c.maxBytes
}

func (c *collector) add(item store.Item) {
	c.items = append(c.items, item)
	c.bytes += len(item.Value)
	if c.afford != nil && !c.afford(c.bytes) {
		c.limit = len(c.items)
	}
}

func (c *collector) visit(b Borrowed) bool {
	if len(c.undo) > 0 {
		key := b.keyString()
		c.before(key)
		if len(c.undo) > 0 && c.undo[0].Key == key {
			c.restore(c.undo[0])
			c.undo = c.undo[1:]
			return true
		}
	}
	switch {
	case c.full():
		c.remaining++
		return c.filter == nil // with a filter, the rest is not counted
	case !c.matches(b):
	case b.Item != nil:
		c.add(*b.Item)
	default:
		c.add(c.arena.item(b))
	}
	return true
}

func (c *collector) matches(b Borrowed) bool {
	switch {
	case c.filter == nil:
		return true
	case b.Item != nil:
		return c.filter(b.Item.Key, b.Item.Value, b.Item.Revision)
	}
	value := b.lean()
	if b.Packed && !c.lean {
		c.unpacked = b.AppendValue(c.unpacked[:0])
		value = c.unpacked
	}
	return c.filter(unsafe.String(unsafe.SliceData(b.Key), len(b.Key)), value, b.Revision)
}

// before reverts the changes of deleted keys less than key, or of all remaining ones if key is "".
func (c *collector) before(key string) {
	for len(c.undo) > 0 && (key == "" || c.undo[0].Key < key) {
		c.restore(c.undo[0])
		c.undo = c.undo[1:]
	}
}

func (c *collector) restore(e *store.Event) {
	item, ok := before(e)
	switch {
	case !ok:
	case c.full():
		c.remaining++
	case c.matches(Borrowed{Item: &item}):
		c.add(item)
	}
}

// arenaChunk is a compromise: one allocation serves a few dozen items, but an item that is kept for
// long also keeps its chunk. The first chunks are smaller.
const arenaChunk = 32 << 10

// arena copies borrowed items, with one allocation for many items.
type arena struct {
	buf  []byte
	keys strings.Builder
	// size is the capacity of the last builder of keys.
	size int
}

func (a *arena) item(b Borrowed) store.Item {
	return store.Item{Key: a.key(b.Key), Value: a.value(b), Revision: b.Revision}
}

// key appends k to the current builder. The strings of earlier builders stay valid.
func (a *arena) key(k []byte) string {
	if a.keys.Cap()-a.keys.Len() < len(k) {
		a.keys = strings.Builder{}
		a.keys.Grow(max(len(k), min(4<<10, 4*a.size)))
		a.size = a.keys.Cap()
	}
	start := a.keys.Len()
	a.keys.Write(k)
	return a.keys.String()[start:]
}

func (a *arena) value(b Borrowed) []byte {
	if n := b.Len(); cap(a.buf)-len(a.buf) < n {
		if n > arenaChunk/4 {
			return b.AppendValue(make([]byte, 0, n))
		}
		a.buf = make([]byte, 0, max(n, min(arenaChunk, 4*cap(a.buf))))
	}
	start := len(a.buf)
	a.buf = b.AppendValue(a.buf)
	return a.buf[start:len(a.buf):len(a.buf)]
}

package registry

import (
	"slices"
	"sync"
	"weak"

	"skiff/store"
)

// EncodingKey identifies one encoding of an object: API version, media type, and other
// differences such as the type of the enclosing watch event.
type EncodingKey struct {
	Version, Media, Type string
}

// View is one state of an object for watchers. All watchers of an event share a view, so the
// object is decoded once and each encoding is made once. A view exists only while watchers
// process the event, so the event history keeps only the stored bytes.
type View struct {
	Key      string
	Value    []byte
	Revision int64

	store     *Store
	decode    sync.Once
	obj       Object
	err       error
	mu        sync.Mutex
	encodings []encoding
	initial   bool
}

type encoding struct {
	key   EncodingKey
	bytes []byte
}

// NewView returns a view that is not shared.
func (s *Store) NewView(item store.Item) *View {
	return &View{Key: item.Key, Value: item.Value, Revision: item.Revision, store: s, initial: true}
}

// Object returns the decoded object, which is shared and must not be modified.
func (v *View) Object() (Object, error) {
	v.decode.Do(func() { v.obj, v.err = v.store.Decode(v.Key, v.Value, v.Revision) })
	return v.obj, v.err
}

// Encoding returns the encoding for key. It calls make if there is none yet.
func (v *View) Encoding(key EncodingKey, make func() ([]byte, error)) ([]byte, error) {
	if v.initial {
		return make()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range v.encodings {
		if v.encodings[i].key == key {
			return v.encodings[i].bytes, nil
		}
	}
	b, err := make()
	if err == nil {
		v.encodings = append(v.encodings, encoding{key, b})
	}
	return b, err
}

// memo is attached to a store event, which may stay in the history for hours. The pointers are
// weak so that the decoded objects can be garbage collected before the event.
type memo struct {
	mu sync.Mutex
	// views has the states after and before the event, for each store that has watchers: stores can
	// share their keys, and decode the values differently.
	views [2][]weak.Pointer[View]
}

func newMemo() any { return new(memo) }

// views returns the states of the object after and before an event, nil if there is none. Both
// have the event's revision, because watchers expect it as the resourceVersion of a deleted
// object.
func (s *Store) views(e *store.Event) (after, prior *View) {
	m := e.Memo(newMemo).(*memo)
	m.mu.Lock()
	defer m.mu.Unlock()
	return s.sharedView(&m.views[0], e, e.Value), s.sharedView(&m.views[1], e, e.Prev)
}

// sharedView returns the store's view among known, and adds it if there is none.
func (s *Store) sharedView(known *[]weak.Pointer[View], e *store.Event, value []byte) *View {
	if value == nil {
		return nil
	}
	for _, p := range *known {
		if v := p.Value(); v != nil && v.store == s {
			return v
		}
	}
	v := &View{Key: e.Key, Value: value, Revision: e.Revision, store: s}
	*known = append(slices.DeleteFunc(*known, func(p weak.Pointer[View]) bool { return p.Value() == nil }), weak.Make(v))
	return v
}

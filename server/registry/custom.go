package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"skiff/store"
)

// Codec converts between the unstructured objects of one version and stored values, which may have
// been written in any version and with another schema. Encode, Decode and Prepare may wait for a webhook.
type Codec interface {
	// Encode returns the value to store for an object without a resourceVersion. It changes obj to
	// what Decode would return for that value.
	Encode(ctx context.Context, obj Object) ([]byte, error)
	// Decode returns the content of the object that a value stands for. Requests call Prepare first,
	// because nothing interrupts Decode.
	Decode(value []byte) (map[string]any, error)
	// Metadata returns the JSON of a value's metadata, as it is stored.
	Metadata(value []byte) ([]byte, error)
	// AppendJSON appends the JSON of a value's object. It returns false if the value has to be
	// decoded for that.
	AppendJSON(dst, value []byte, revision int64) ([]byte, bool)
	// Prepare does the work of Decode that can block or fail for many items at once, and replaces
	// their values with the results. These must not be stored.
	Prepare(ctx context.Context, items []store.Item) error
}

// customCodec adapts a Codec.
type customCodec struct{ Codec }

func (c customCodec) encode(ctx context.Context, obj Object) ([]byte, error) {
	version := obj.GetResourceVersion()
	obj.SetResourceVersion("")
	defer obj.SetResourceVersion(version)
	return c.Encode(ctx, obj)
}

func (c customCodec) decode(value []byte, into Object) error {
	content, err := c.Decode(value)
	into.(runtime.Unstructured).SetUnstructuredContent(content)
	return err
}

func (c customCodec) metadata(value []byte, into *metav1.ObjectMeta) error {
	js, err := c.Metadata(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(js, into)
}

func (c customCodec) labels(value []byte) (labels.Labels, error) {
	js, err := c.Metadata(value)
	if err != nil {
		return nil, err
	}
	var m struct {
		Labels labels.Set `json:"labels"`
	}
	err = json.Unmarshal(js, &m)
	return m.Labels, err
}

// In returns the resource as requests for one of its versions see it.
func (r *Resource) In(version string) *Resource {
	for i := range r.Versions {
		if v := &r.Versions[i]; v.Name == version && v.Resource != nil {
			return v.Resource
		}
	}
	return r
}

// ListKindName returns the kind of the resource's lists.
func (r *Resource) ListKindName() string {
	return cmp.Or(r.ListKind, r.Kind+"List")
}

// In returns the store for the objects of one version: s, unless the version has a Resource of its
// own.
func (s *Store) In(v *Version) *Store {
	if v.Resource == nil || v.Resource == s.res {
		return s
	}
	other := *s
	other.res, other.codec = v.Resource, customCodec{v.Resource.Codec}
	return &other
}

// Prepare makes items ready to be decoded, so that a conversion neither fails halfway through a
// response nor takes a call for each item.
func (s *Store) Prepare(ctx context.Context, items []store.Item) error {
	if s.res.Codec == nil {
		return nil
	}
	return s.res.Codec.Prepare(ctx, items)
}

// Prepared is Prepare for one item, which it does not modify.
func (s *Store) Prepared(ctx context.Context, item store.Item) (store.Item, error) {
	if s.res.Codec == nil {
		return item, nil
	}
	items := []store.Item{item}
	err := s.res.Codec.Prepare(ctx, items)
	return items[0], err
}

// decodeFor decodes an item for a request, whose end interrupts a conversion.
func (s *Store) decodeFor(ctx context.Context, key string, item store.Item) (Object, error) {
	item, err := s.Prepared(ctx, item)
	if err != nil {
		return nil, err
	}
	return s.Decode(key, item.Value, item.Revision)
}

// Prepare is Store.Prepare for the initial objects.
func (w *Watch) Prepare(ctx context.Context) error { return w.s.Prepare(ctx, w.initial) }

// AppendJSON appends the JSON of a stored object, if that is possible without decoding it.
func (s *Store) AppendJSON(dst, value []byte, revision int64) ([]byte, bool) {
	if s.res.Codec == nil || value == nil {
		return dst, false
	}
	return s.res.Codec.AppendJSON(dst, value, revision)
}

// collectThenFilter is like collect, but selects the objects after they have been read. Decoding
// can take as long as a webhook likes, which must not keep a transaction of the store open.
func (s *Store) collectThenFilter(ctx context.Context, prefix, from string, opts ListOptions, sel match, read store.ReadOptions) (List, error) {
	undecoded := sel
	undecoded.fields = nil
	list, err := s.collect(ctx, prefix, from, opts, undecoded, read)
	if err == nil {
		err = s.Prepare(ctx, list.Items)
	}
	if err == nil {
		list.Items, err = s.filter(list.Items, match{fields: sel.fields})
	}
	list.Remaining = nil
	return list, err
}

// Lifetime is the time for which a resource is served as it is. A nil Lifetime never ends.
type Lifetime struct {
	done     chan struct{}
	revision atomic.Int64
}

// NewLifetime returns a Lifetime that has not ended.
func NewLifetime() *Lifetime { return &Lifetime{done: make(chan struct{})} }

// End ends the resource's watches, after they have sent the events up to revision. It may only be
// called once.
func (l *Lifetime) End(revision int64) {
	l.revision.Store(revision)
	close(l.done)
}

// Done returns a channel that End closes.
func (l *Lifetime) Done() <-chan struct{} {
	if l == nil {
		return nil
	}
	return l.done
}

// endedAt returns the argument of End, or 0.
func (l *Lifetime) endedAt() int64 {
	if l == nil {
		return 0
	}
	return l.revision.Load()
}

// errReplaced ends a watch like a timeout: the client starts a new one.
var errReplaced = fmt.Errorf("the resource has been replaced or removed: %w", context.Canceled)

// pollCursor returns the next events from the lifetime of the watch's resource.
func (w *Watch) pollCursor() (store.Batch, <-chan struct{}, error) {
	if w.replaced {
		return store.Batch{}, nil, errReplaced
	}
	lifetime := w.s.res.Lifetime
	ended := lifetime.endedAt() > 0 // before polling, or the last events could be missed
	batch, wake, err := w.cursor.Poll()
	last := lifetime.endedAt()
	if last == 0 || err != nil {
		return batch, wake, err
	}
	n := len(batch.Events)
	for n > 0 && batch.Events[n-1].Revision > last {
		n--
	}
	w.replaced = n < len(batch.Events) || ended && n == 0
	w.bookmarks = false // the cursor may be past events that are not sent
	return store.Batch{Events: batch.Events[:n]}, nil, nil
}

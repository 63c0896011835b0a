// Package records keeps small values as JSON in the store, outside of the API.
package records

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"skiff/store"
)

// Table has the values whose keys begin with Prefix. It reads this server's state, which needs no quorum.
type Table[T any] struct {
	Store  store.Store
	Prefix string
}

var local = store.ReadOptions{Stale: true}

// Load returns the values by the rest of their keys. It skips those that cannot be decoded.
func (t Table[T]) Load(ctx context.Context) (map[string]T, error) {
	list, err := t.Store.List(ctx, t.Prefix, store.ListOptions{ReadOptions: local})
	all := make(map[string]T, len(list.Items))
	for _, item := range list.Items {
		var value T
		if json.Unmarshal(item.Value, &value) == nil {
			all[item.Key[len(t.Prefix):]] = value
		}
	}
	return all, err
}

// Put sets a value, or deletes it if it is nil, and returns the one before. It writes nothing if they are equal.
func (t Table[T]) Put(ctx context.Context, name string, value *T) (old T, err error) {
	item, _, _ := t.Store.Get(ctx, t.Prefix+name, local) // one that cannot be read is replaced
	_ = json.Unmarshal(item.Value, &old)
	op := store.Op{Key: t.Prefix + name, Expect: store.AnyRevision}
	if value != nil {
		op.Value, err = json.Marshal(value)
	}
	if err == nil && !bytes.Equal(op.Value, item.Value) {
		_, err = t.Store.Txn(store.WithReserve(ctx), op)
	}
	return old, err
}

// Replace makes all the content of the table. It only writes what differs.
func (t Table[T]) Replace(ctx context.Context, all map[string]T) error {
	list, err := t.Store.List(ctx, t.Prefix, store.ListOptions{ReadOptions: local})
	changes := map[string][]byte{}
	for name, value := range all {
		encoded, failed := json.Marshal(value)
		changes[t.Prefix+name], err = encoded, cmp.Or(err, failed)
	}
	for _, item := range list.Items {
		if value, wanted := changes[item.Key]; !wanted {
			changes[item.Key] = nil
		} else if bytes.Equal(value, item.Value) {
			delete(changes, item.Key)
		}
	}
	var ops []store.Op
	for key, value := range changes {
		ops = append(ops, store.Op{Key: key, Value: value, Expect: store.AnyRevision})
	}
	if err != nil {
		return err
	}
	return Write(ctx, t.Store, ops)
}

// Write applies operations that do not depend on each other, in transactions of a moderate size.
func Write(ctx context.Context, s store.Store, ops []store.Op) error {
	for part := range slices.Chunk(ops, 100) {
		if _, err := s.Txn(ctx, part...); err != nil {
			return err
		}
	}
	return nil
}

package encryption

import (
	"context"
	"errors"
	"slices"

	"skiff/store"
)

const (
	// reencryptItems and reencryptBytes limit a batch of re-encryption. This limits its memory, and
	// how long other writes wait.
	reencryptItems = 16
	reencryptBytes = 512 << 10
)

// reencrypt re-encrypts all values that do not have the current key.
func (k *Keys) reencrypt(ctx context.Context) error {
	for from := ""; ; {
		r := k.ring.Load()
		list, err := k.cfg.Store.List(ctx, "", store.ListOptions{From: from, Limit: reencryptItems, Filter: r.stale})
		if err != nil || len(list.Items) == 0 {
			return err
		}
		if err := k.reseal(ctx, r, list.Items); err != nil {
			return err
		}
		from = list.Items[len(list.Items)-1].Key + "\x00"
	}
}

// stale reports whether a value needs re-encryption.
func (r *ring) stale(key string, value []byte, _ int64) bool {
	return keyOf(key, value) != r.wants(key)
}

func (k *Keys) reseal(ctx context.Context, r *ring, items []store.Item) error {
	var ops []store.Op
	size := 0
	for _, item := range items {
		plain, err := r.plain(item.Key, item.Value)
		if err != nil {
			return err
		}
		if size+len(plain) > reencryptBytes && len(ops) > 0 {
			if err := k.replace(ctx, r, ops); err != nil {
				return err
			}
			ops, size = nil, 0
		}
		ops = append(ops, store.Op{Key: item.Key, Value: r.seal(item.Key, plain), Expect: item.Revision})
		size += len(plain)
	}
	return k.replace(ctx, r, ops)
}

// errRetired is returned if the key that a value was encrypted with has been retired in the
// meantime.
var errRetired = errors.New("the keys have changed in the meantime")

// replace writes ops, except for objects that have changed in the meantime: that write has already
// encrypted them with the current key.
func (k *Keys) replace(ctx context.Context, r *ring, ops []store.Op) error {
	for len(ops) > 0 {
		guard := store.Op{Key: retiredKey(r.Primary), Expect: 0}
		_, err := k.cfg.Store.Txn(ctx, append(slices.Clone(ops), guard)...)
		conflict, ok := errors.AsType[*store.ConflictError](err)
		switch {
		case !ok:
			return err
		case conflict.Op == len(ops):
			return errRetired
		}
		ops = slices.Delete(ops, conflict.Op, conflict.Op+1)
	}
	return nil
}

package encryption

import (
	"context"
	"errors"

	"skiff/store"
)

// encryptedStore encrypts values before it writes them to the underlying store.
type encryptedStore struct {
	store.Store
	keys *Keys
}

// Store returns the cluster's store with decrypted values, for the API server.
func (k *Keys) Store() store.Store { return &encryptedStore{k.cfg.Store, k} }

// Get implements store.Store.
func (e *encryptedStore) Get(ctx context.Context, key string, opts store.ReadOptions) (store.Item, int64, error) {
	item, revision, err := e.Store.Get(ctx, key, opts)
	if err != nil || !encrypted(key, item.Value) {
		return item, revision, err
	}
	err = e.keys.with(ctx, func(r *ring) error {
		value, err := r.plain(key, item.Value)
		if err == nil {
			item.Value = value
		}
		return err
	})
	return item, revision, forgotten(err, opts)
}

// forgotten turns a missing key into ErrCompacted when reading a past revision, because its keys
// may have been removed.
func forgotten(err error, opts store.ReadOptions) error {
	if opts.Revision != 0 && errors.Is(err, errUnknownKey) {
		return store.ErrCompacted
	}
	return err
}

// List implements store.Store.
func (e *encryptedStore) List(ctx context.Context, prefix string, opts store.ListOptions) (result store.ListResult, err error) {
	err = e.keys.with(ctx, func(r *ring) error {
		result, err = e.list(ctx, r, prefix, opts)
		return err
	})
	return result, forgotten(err, opts.ReadOptions)
}

func (e *encryptedStore) list(ctx context.Context, r *ring, prefix string, opts store.ListOptions) (store.ListResult, error) {
	var broken error
	if keep := opts.Filter; keep != nil {
		opts.Filter = func(key string, value []byte, revision int64) bool {
			plain, err := r.plain(key, value)
			if err != nil {
				broken = err
				return false
			}
			return keep(key, plain, revision)
		}
	}
	if f := opts.Field; f != nil {
		opts.Field = &store.Field{Name: f.Name, Value: f.Value, Read: func(key string, value []byte) (string, bool) {
			plain, err := r.plain(key, value)
			if err != nil {
				return "", false
			}
			return f.Read(key, plain)
		}}
	}
	result, err := e.Store.List(ctx, prefix, opts)
	if err == nil {
		err = broken
	}
	if err != nil {
		return store.ListResult{}, err
	}
	for i := range result.Items {
		item := &result.Items[i]
		if item.Value, err = r.plain(item.Key, item.Value); err != nil {
			return store.ListResult{}, err
		}
	}
	return result, nil
}

// Txn implements store.Store.
func (e *encryptedStore) Txn(ctx context.Context, ops ...store.Op) ([]int64, error) {
	for {
		r := e.keys.ring.Load()
		sealed := r.sealAll(ops)
		revisions, err := e.Store.Txn(ctx, sealed...)
		if err == nil {
			return revisions[:min(len(ops), len(revisions))], nil
		}
		conflict, ok := errors.AsType[*store.ConflictError](err)
		if !ok {
			return nil, err
		}
		if conflict.Op < len(ops) {
			return nil, e.plainConflict(ctx, conflict)
		}
		// The key was retired, and this server has not seen the new one yet.
		if err := e.keys.refresh(ctx, false); err != nil {
			return nil, err
		}
		if e.keys.ring.Load() == r {
			return nil, errors.New("the encryption key was retired and there is no new one")
		}
	}
}

// sealAll returns ops as they are stored. If any value is encrypted, it appends the condition that
// the key is not retired.
func (r *ring) sealAll(ops []store.Op) []store.Op {
	var sealed []store.Op
	for i := range ops {
		if ops[i].Value == nil || !r.covers(ops[i].Key) {
			continue
		}
		if sealed == nil {
			sealed = append(make([]store.Op, 0, len(ops)+1), ops...)
		}
		sealed[i].Value = r.seal(ops[i].Key, ops[i].Value)
	}
	if sealed == nil {
		return ops
	}
	// Deleting a key that must not exist changes nothing, so this is only a condition.
	return append(sealed, store.Op{Key: retiredKey(r.Primary), Expect: 0, Volatile: true})
}

func (e *encryptedStore) plainConflict(ctx context.Context, conflict *store.ConflictError) error {
	c := *conflict
	err := e.keys.with(ctx, func(r *ring) (err error) {
		c.Current.Value, err = r.plain(c.Current.Key, conflict.Current.Value)
		return err
	})
	if err != nil {
		return err
	}
	return &c
}

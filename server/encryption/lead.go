package encryption

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"skiff/server/encryption/kek"
	"skiff/store"
)

// EnsureKeys creates the cluster's keys if it has none. After that, new values are encrypted,
// unless other servers lack the keys.
func (k *Keys) EnsureKeys(ctx context.Context) error {
	for {
		record, revision, err := k.read(ctx, false)
		switch {
		case err != nil:
			return err
		case revision == 0:
			err = k.createKeys(ctx)
		case len(without(k.cfg.Resources, record.Resources)) > 0:
			record.Resources, record.Pending = union(record.Resources, k.cfg.Resources), true
			err = k.write(ctx, record.op(revision))
		default:
			return nil
		}
		if _, conflict := errors.AsType[*store.ConflictError](err); err != nil && !conflict {
			return fmt.Errorf("create the encryption keys: %w", err)
		}
	}
}

// write updates the store and loads the resulting keyring.
func (k *Keys) write(ctx context.Context, ops ...store.Op) error {
	if _, err := k.cfg.Store.Txn(ctx, ops...); err != nil {
		return err
	}
	return k.refresh(ctx, true)
}

func (k *Keys) createKeys(ctx context.Context) error {
	if k.KEK() == nil {
		k.mu.Lock()
		k.kek = kek.New()
		k.mu.Unlock()
	}
	// Save the key first. Otherwise, a crash would lose the only copy of a key that the store
	// depends on.
	if err := k.saveKEK(ctx); err != nil {
		return err
	}
	now, by := k.cfg.Now().UTC(), k.KEK()
	record := keyring{
		Format: format, KEK: kekRef{ID: by.ID, Created: now}, Resources: k.cfg.Resources,
		// Existing values are not encrypted yet.
		Pending: k.cfg.Store.Revision() > 0,
	}
	made := record.add(by, now)
	if others := k.serversWithoutKEK(ctx, nil); len(others) > 0 {
		identity, err := k.identity()
		if err != nil {
			return err
		}
		record.KEK.Under = &wrappedKEK{ID: identity.ID, Key: identity.WrapKey(by)}
		return k.write(ctx, record.op(0))
	}
	note, err := k.recordOp()
	if err != nil {
		return err
	}
	record.Primary = made.ID
	return k.write(ctx, record.op(0), retire(0, now), note)
}

// serversWithoutKEK returns the names of the other servers that have not saved the current
// key-encryption key according to their records.
func (k *Keys) serversWithoutKEK(ctx context.Context, notes map[string]serverRecord) (names []string) {
	for _, name := range k.cfg.Members(ctx) {
		if name != k.cfg.Server && (notes == nil || notes[name].KEK != k.ring.Load().KEK.ID) {
			names = append(names, name)
		}
	}
	return names
}

// serverRecords returns the records of all servers by name.
func (k *Keys) serverRecords(ctx context.Context) (map[string]serverRecord, error) {
	list, err := k.cfg.Store.List(ctx, serversPrefix, store.ListOptions{Stale: true})
	if err != nil {
		return nil, err
	}
	notes := map[string]serverRecord{}
	for _, item := range list.Items {
		var note serverRecord
		if err := json.Unmarshal(item.Value, &note); err != nil {
			return nil, fmt.Errorf("%s: %w", item.Key, err)
		}
		notes[strings.TrimPrefix(item.Key, serversPrefix)] = note
	}
	return notes, nil
}

// Converge re-encrypts values that need it, and removes unused keys, until ctx ends. Only the
// leader runs it.
func (k *Keys) Converge(ctx context.Context) {
	onChange(ctx, k.cfg.Store, func(ctx context.Context) time.Duration {
		waits, err := k.converge(ctx)
		if ctx.Err() != nil {
			return 0
		}
		if err != nil {
			k.cfg.Log.Warn("cannot encrypt all Secrets with the current key yet, retrying", "err", err)
		}
		if err != nil || waits {
			return retryInterval
		}
		return 0
	})
}

// converge does everything that is possible now. It reports whether it must wait for other servers.
func (k *Keys) converge(ctx context.Context) (waits bool, err error) {
	for {
		record, revision, err := k.read(ctx, false)
		if err != nil || revision == 0 {
			return false, err
		}
		if changed, err := k.updateResources(ctx, record, revision); err != nil {
			return false, err
		} else if changed {
			continue
		}
		if record.KEK.Under != nil {
			if waits, err = k.finishKEKRotation(ctx, record, revision); err != nil {
				return false, err
			}
			if !waits {
				continue
			}
		}
		if !record.Pending || record.Primary == 0 {
			return waits, nil
		}
		if err := k.reencrypt(ctx); errors.Is(err, errRetired) {
			continue
		} else if err != nil {
			return false, err
		}
		record.Pending = false
		if record.KEK.Under == nil { // otherwise, another round follows
			record.Purge++
		}
		record.Keys = slices.DeleteFunc(slices.Clone(record.Keys), func(d dataKey) bool { return d.ID != record.Primary })
		err = k.write(ctx, record.op(revision))
		if _, conflict := errors.AsType[*store.ConflictError](err); err != nil && !conflict {
			return false, err
		}
	}
}

// finishKEKRotation removes the wrapped copy of the key-encryption key once all servers have saved
// the key. From then on, all of them can decrypt.
func (k *Keys) finishKEKRotation(ctx context.Context, record keyring, revision int64) (waits bool, err error) {
	notes, err := k.serverRecords(ctx)
	if err != nil {
		return false, err
	}
	if notes[k.cfg.Server].KEK != record.KEK.ID || len(k.serversWithoutKEK(ctx, notes)) > 0 {
		return true, nil
	}
	ops := []store.Op{}
	if record.Primary == 0 {
		record.Primary = record.Keys[len(record.Keys)-1].ID
		ops = append(ops, retire(0, k.cfg.Now().UTC()))
	}
	record.KEK.Under, record.Pending = nil, true
	err = k.write(ctx, append(ops, record.op(revision))...)
	if _, conflict := errors.AsType[*store.ConflictError](err); conflict {
		return false, nil
	}
	return false, err
}

package encryption

import (
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"skiff/server/encryption/kek"
	"skiff/store"
)

// internal is the prefix of the servers' own records, which the API does not serve. They are not
// encrypted, because servers read them before they have any key.
const internal = "skiff.internal/"

// FilesPrefix is the exception: the cluster's manifests and chart archives are encrypted like Secrets.
const FilesPrefix = internal + "files/"

// isRecord reports whether a key is that of a record that is never encrypted.
func isRecord(key string) bool {
	return strings.HasPrefix(key, internal) && !strings.HasPrefix(key, FilesPrefix)
}

// Prefix is the prefix of all keys in the store that this package uses.
const Prefix = internal + "encryption/"

const (
	keyringKey = Prefix + "keyring"
	// retiredPrefix is followed by the ID of a data key that must not encrypt any more values.
	retiredPrefix = Prefix + "retired/"
	// serversPrefix is followed by the name of a server. The value is its serverRecord.
	serversPrefix = Prefix + "servers/"
)

// format is the version of the keyring's format. It increases when earlier releases cannot read the
// new one.
const format = 1

// keyring is the record of the keys in the store.
type keyring struct {
	Format int    `json:"format"`
	KEK    kekRef `json:"kek"`
	// Keys are the data keys in use.
	Keys []dataKey `json:"keys"`
	// Primary is the ID of the key that encrypts new values; 0 until all servers can decrypt.
	Primary uint32 `json:"primary"`
	// Resources are the encrypted resources, see Config.Resources.
	Resources []string `json:"resources"`
	// Pending is set while some values may need re-encryption.
	Pending bool `json:"pending,omitempty"`
	// Purge counts how often the servers had to purge old values from their files.
	Purge int64 `json:"purge,omitempty"`
}

// kekRef identifies the key-encryption key.
type kekRef struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	// Under contains the key, wrapped by one that all servers have, until they have this one.
	Under *wrappedKEK `json:"under,omitempty"`
}

type wrappedKEK struct {
	ID  string `json:"id"`
	Key []byte `json:"key"`
}

type dataKey struct {
	ID      uint32    `json:"id"`
	Created time.Time `json:"created"`
	// Key is wrapped by the key-encryption key.
	Key []byte `json:"key"`
}

func purpose(id uint32) string { return "data key " + strconv.FormatUint(uint64(id), 10) }

// add creates a data key.
func (r *keyring) add(by *kek.Key, now time.Time) dataKey {
	id := uint32(1)
	for _, k := range r.Keys {
		id = max(id, k.ID+1)
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	made := dataKey{ID: id, Created: now, Key: by.Wrap(key, purpose(id))}
	r.Keys = append(slices.Clone(r.Keys), made)
	return made
}

// rewrap wraps all data keys with another key-encryption key.
func (r *keyring) rewrap(old, by *kek.Key) error {
	r.Keys = slices.Clone(r.Keys)
	for i, k := range r.Keys {
		key, err := old.Unwrap(k.Key, purpose(k.ID))
		if err != nil {
			return fmt.Errorf("open data key %d: %w", k.ID, err)
		}
		r.Keys[i].Key = by.Wrap(key, purpose(k.ID))
	}
	return nil
}

// op returns the operation that stores the keyring if it is still at revision.
func (r *keyring) op(revision int64) store.Op {
	value, err := json.Marshal(r)
	if err != nil {
		panic(err) // texts, numbers and times always marshal
	}
	return store.Op{Key: keyringKey, Value: value, Expect: revision}
}

func retiredKey(id uint32) string { return retiredPrefix + strconv.FormatUint(uint64(id), 10) }

// retire returns the operation that retires a key, so that no server encrypts with it any more. ID
// 0 stands for unencrypted values.
func retire(id uint32, now time.Time) store.Op {
	return store.Op{Key: retiredKey(id), Value: now.AppendFormat(nil, time.RFC3339), Expect: store.AnyRevision}
}

// ring is an opened keyring. It is immutable.
type ring struct {
	keyring
	revision int64
	// opened are the data keys by ID. They include keys removed since this process started, because
	// the store's history may still need them.
	opened map[uint32]cipher.AEAD
	// resources are the encrypted resources, and groups the groups whose resources are all
	// encrypted; "*" stands for all groups.
	resources, groups map[string]bool
}

// lockedRing returns the ring of a server that has no keys yet.
func lockedRing(resources []string) *ring {
	return newRing(keyring{Resources: resources}, 0)
}

func newRing(record keyring, revision int64) *ring {
	r := &ring{keyring: record, revision: revision, opened: map[uint32]cipher.AEAD{}, resources: map[string]bool{}, groups: map[string]bool{}}
	for _, name := range record.Resources {
		if group, all := strings.CutPrefix(name, "*."); all {
			r.groups[group] = true
		} else {
			r.resources[name] = true
		}
	}
	return r
}

// open adds the data keys, including those of the previous ring.
func (r *ring) open(by *kek.Key, before *ring) error {
	maps.Copy(r.opened, before.opened)
	for _, k := range r.Keys {
		if r.opened[k.ID] != nil {
			continue
		}
		key, err := by.Unwrap(k.Key, purpose(k.ID))
		if err == nil {
			r.opened[k.ID], err = kek.NewAEAD(key)
		}
		if err != nil {
			return fmt.Errorf("open data key %d: %w", k.ID, err)
		}
	}
	return nil
}

// covers reports whether the value of a key in the store must be encrypted.
func (r *ring) covers(key string) bool {
	if strings.HasPrefix(key, internal) {
		return !isRecord(key)
	}
	resource, _, _ := strings.Cut(key, "/")
	_, group, _ := strings.Cut(resource, ".")
	return r.resources[resource] || r.groups[group] || r.groups["*"]
}

// wants returns the ID of the data key that a value must be encrypted with, 0 for none.
func (r *ring) wants(key string) uint32 {
	if r.covers(key) {
		return r.Primary
	}
	return 0
}

// seal returns a value as it is stored.
func (r *ring) seal(key string, value []byte) []byte {
	id := r.wants(key)
	if id == 0 || value == nil {
		return value
	}
	return sealValue(id, r.opened[id], key, value)
}

// plain returns the plain text of a stored value. The error is errUnknownKey if this server lacks
// the key.
func (r *ring) plain(key string, value []byte) ([]byte, error) {
	if !encrypted(key, value) {
		return value, nil
	}
	aead := r.opened[keyOf(key, value)]
	if aead == nil {
		return nil, fmt.Errorf("%s: %w", key, errUnknownKey)
	}
	return openValue(aead, key, value)
}

package encryption

import (
	"context"
	"maps"
	"slices"
	"time"

	"skiff/server/encryption/kek"
	"skiff/store"
)

// Status describes how objects are encrypted.
type Status struct {
	// Resources are the encrypted resources; "*.*" stands for all.
	Resources []string `json:"resources"`
	// Plain is how many of their objects are not encrypted yet.
	Plain int64 `json:"plain"`
	// Keys are the data keys, the current one first.
	Keys []KeyStatus `json:"keys"`
	// KEK is the ID of the key-encryption key, and KEKCreated its creation time.
	KEK        string    `json:"kek"`
	KEKCreated time.Time `json:"kekCreated"`
	// Servers are sorted by name.
	Servers []ServerStatus `json:"servers"`
	// Done is set when no value uses an earlier key, and all servers have purged old values.
	Done bool `json:"done"`
}

// KeyStatus describes a data key.
type KeyStatus struct {
	ID      uint32    `json:"id"`
	Created time.Time `json:"created"`
	// Objects is the number of objects encrypted with the key.
	Objects int64 `json:"objects"`
	// Primary is set for the key that encrypts new values.
	Primary bool `json:"primary"`
}

// ServerStatus describes a server's copy of the key-encryption key.
type ServerStatus struct {
	Name string `json:"name"`
	// Protection is how the server protects the key-encryption key, and Path the key's file. Both
	// are "" if the server has not published them.
	Protection string `json:"protection,omitempty"`
	Path       string `json:"path,omitempty"`
	// Current is set if the server has the current key and has purged old values from its files.
	Current bool `json:"current"`
}

// Protector returns the name of a server that protects its key-encryption key with more than file
// permissions, "" if there is none.
func (k *Keys) Protector(ctx context.Context) (string, error) {
	notes, err := k.serverRecords(ctx)
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		if notes[name].Protection != kek.None {
			return name, nil
		}
	}
	return "", err
}

// Status returns the current state of encryption.
func (k *Keys) Status(ctx context.Context) (Status, error) {
	record, _, err := k.read(ctx, false)
	if err != nil {
		return Status{}, err
	}
	r := newRing(record, 0)
	s := Status{Resources: record.Resources, KEK: record.KEK.ID, KEKCreated: record.KEK.Created}
	objects := map[uint32]int64{}
	_, err = k.cfg.Store.List(ctx, "", store.ListOptions{Stale: true, Filter: func(key string, value []byte, _ int64) bool {
		if id := keyOf(key, value); id != 0 || r.covers(key) {
			objects[id]++
		}
		return false
	}})
	if err != nil {
		return s, err
	}
	s.Plain = objects[0]
	for _, key := range slices.Backward(record.Keys) {
		s.Keys = append(s.Keys, KeyStatus{ID: key.ID, Created: key.Created, Objects: objects[key.ID], Primary: key.ID == record.Primary})
	}
	notes, err := k.serverRecords(ctx)
	if err != nil {
		return s, err
	}
	s.Done = record.Primary != 0 && !record.Pending && record.KEK.Under == nil
	for _, name := range slices.Sorted(slices.Values(k.cfg.Members(ctx))) {
		note := notes[name]
		current := note.KEK == record.KEK.ID && note.Purged >= record.Purge
		s.Servers = append(s.Servers, ServerStatus{Name: name, Protection: note.Protection, Path: note.Path, Current: current})
		s.Done = s.Done && current
	}
	return s, nil
}

// Package workingcopy lets a program use a copy of a bbolt database in memory, and saves any number of its transactions
// to the database on disk as a single one. The file on disk is always a whole database, in a state that the copy has had.
//
//	c, err := workingcopy.Open("/var/lib/x/meta.db", "/run/x/meta.db", options)
//	db, err := bbolt.Open("/run/x/meta.db", 0o600, options)
//	err = db.Update(...)
//	err = c.Save(db)
//
// The copy outlives the process, so only a power cut loses what was not saved. See
// docs/internals/adr/0088-working-copies-of-containerds-databases.md.
package workingcopy

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"go.etcd.io/bbolt"

	"skiff/internal/files/atomicfile"
)

// Copy connects a database on disk with its working copy. It is safe for concurrent use.
type Copy struct {
	// Loaded is true if Open has made the copy, and false if it is that of an earlier process.
	Loaded bool

	path string
	mu   sync.Mutex
	disk *bbolt.DB
	// saved is the ID of the copy's last transaction that is on disk, 0 if that is unknown.
	saved int
}

// Open opens the database at diskPath, or creates it, and makes sure that its working copy is at path.
func Open(diskPath, path string, options *bbolt.Options) (*Copy, error) {
	_, missing := os.Stat(diskPath)
	if err := errors.Join(os.MkdirAll(filepath.Dir(diskPath), 0o711), os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return nil, err
	}
	disk, err := bbolt.Open(diskPath, 0o600, options)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", diskPath, err)
	}
	c := &Copy{path: path, disk: disk}
	if c.Loaded = missing != nil || !c.isCurrent(); c.Loaded {
		err = c.load(options)
	}
	if err == nil {
		err = c.noteBase()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("copy %s to %s: %w", diskPath, path, err), disk.Close())
	}
	return c, nil
}

// baseSuffix is that of a file next to the copy, with the ID of the last transaction on disk. It tells whether
// somebody has changed or replaced the database since, and it is missing while the copy is incomplete.
const baseSuffix = ".base"

// IsComplete reports whether there is a working copy at path, and not only the beginning of one.
func IsComplete(path string) bool {
	_, err := os.Stat(path + baseSuffix)
	return err == nil
}

func (c *Copy) basePath() string { return c.path + baseSuffix }

// noteBase overwrites the note in place, with one write of a fixed size, so that it needs no space.
func (c *Copy) noteBase() error {
	f, err := os.OpenFile(c.basePath(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%020d", lastTransaction(c.disk))
	return errors.Join(err, f.Close())
}

func (c *Copy) isCurrent() bool {
	text, _ := os.ReadFile(c.basePath()) // then it has no number
	base, err := strconv.Atoi(string(text))
	_, missing := os.Stat(c.path)
	// The process may have been killed between a transaction and its note.
	ahead := lastTransaction(c.disk) - base
	return err == nil && missing == nil && (ahead == 0 || ahead == 1)
}

func lastTransaction(db *bbolt.DB) (id int) {
	_ = db.View(func(tx *bbolt.Tx) error { id = tx.ID(); return nil }) // it only fails if db is closed
	return id
}

// load makes a new copy, without the free pages of the database.
func (c *Copy) load(options *bbolt.Options) error {
	if err := errors.Join(atomicfile.Remove(c.basePath()), atomicfile.Remove(c.path)); err != nil {
		return err
	}
	db, err := bbolt.Open(c.path, 0o600, options)
	if err != nil {
		return err
	}
	_, err = mirror(db, c.disk)
	return errors.Join(err, db.Close())
}

// Save writes all changes of db, the open working copy, to the disk. Without any, it writes nothing.
func (c *Copy) Save(db *bbolt.DB) error {
	wanted := lastTransaction(db)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.saved >= wanted && wanted > 0 {
		return nil // together with the changes of another caller
	}
	id, err := mirror(c.disk, db)
	if err == nil {
		err = c.noteBase()
	}
	if err != nil {
		return fmt.Errorf("save %s: %w", c.disk.Path(), err)
	}
	c.saved = id
	return nil
}

// Close closes the database on disk, without saving anything.
func (c *Copy) Close() error { return c.disk.Close() }

// mirror makes one database equal to another in a single transaction, and returns the ID of the state that it has read.
func mirror(to, from *bbolt.DB) (id int, err error) {
	tx, err := to.Begin(true)
	if err != nil {
		return 0, err
	}
	defer func() { _ = tx.Rollback() }() // it fails after a commit
	var m merger
	err = from.View(func(source *bbolt.Tx) error {
		id = source.ID()
		return m.merge(tx.Cursor().Bucket(), source.Cursor().Bucket())
	})
	if err != nil || !m.changed {
		return id, err
	}
	return id, tx.Commit()
}

// merger only changes what differs, so that bbolt writes few pages.
type merger struct{ changed bool }

func (m *merger) merge(to, from *bbolt.Bucket) error {
	if err := m.removeOthers(to, from); err != nil {
		return err
	}
	if to.Sequence() != from.Sequence() {
		if err := m.did(to.SetSequence(from.Sequence())); err != nil {
			return err
		}
	}
	return from.ForEach(func(key, value []byte) (err error) {
		inner := innerBucket(from, key, value)
		if inner == nil {
			if old := to.Get(key); old == nil || !bytes.Equal(old, value) {
				return m.did(to.Put(key, append([]byte{}, value...))) // bbolt keeps the value until the commit
			}
			return nil
		}
		target := to.Bucket(key)
		if target == nil {
			if target, err = to.CreateBucket(key); m.did(err) != nil {
				return err
			}
		}
		return m.merge(target, inner)
	})
}

// removeOthers removes the keys that from does not have, or has as a bucket in place of a value, or the reverse.
func (m *merger) removeOthers(to, from *bbolt.Bucket) error {
	var removals []func() error // a cursor does not survive changes
	source := from.Cursor()
	_ = to.ForEach(func(key, value []byte) error {
		isBucket := innerBucket(to, key, value) != nil
		if k, v := source.Seek(key); bytes.Equal(k, key) && isBucket == (innerBucket(from, k, v) != nil) {
			return nil
		}
		remove := to.Delete
		if isBucket {
			remove = to.DeleteBucket
		}
		removals = append(removals, func() error { return remove(key) })
		return nil
	})
	for _, remove := range removals {
		if err := m.did(remove()); err != nil {
			return err
		}
	}
	return nil
}

func (m *merger) did(err error) error {
	m.changed = true
	return err
}

// innerBucket returns the bucket at a key whose value a cursor has returned, nil if it is none.
func innerBucket(b *bbolt.Bucket, key, value []byte) *bbolt.Bucket {
	if value != nil {
		return nil
	}
	return b.Bucket(key)
}

// Package workingcopy lets a program use a copy of a bbolt database in memory, and saves any number of its transactions
// to the database on disk as a single one. The file on disk is always a whole database, in a state that the copy has had,
// and may have a later one as a diff; see SavePacked.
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
	// saved is the ID of the copy's last transaction that Save has written, and packed that of the last one that is on
	// disk in any form. They are 0 if that is unknown.
	saved, packed int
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
	if c.Loaded = missing != nil || !c.isCurrent() || c.saveIfMostlyFree(); c.Loaded {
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

// smallCopy is the size up to which free pages are not worth a new copy.
const smallCopy = 2 << 20

// saveIfMostlyFree reports whether the copy mostly has free pages, which bbolt never gives back, and can be made again without
// a loss. That goes by way of the disk, because there may be no room for a second copy. After an error, the copy stays.
func (c *Copy) saveIfMostlyFree() bool {
	if info, err := os.Stat(c.path); err != nil || info.Size() <= smallCopy {
		return false
	}
	db, err := bbolt.Open(c.path, 0, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return false
	}
	defer db.Close()
	var mostlyFree bool
	_ = db.View(func(tx *bbolt.Tx) error { // it only fails if db is closed
		used := tx.Cursor().Bucket().Stats()
		mostlyFree = int64(used.BranchAlloc+used.LeafAlloc) < tx.Size()/2
		return nil
	})
	return mostlyFree && c.Save(db) == nil
}

func lastTransaction(db *bbolt.DB) (id int) {
	_ = db.View(func(tx *bbolt.Tx) error { id = tx.ID(); return nil }) // it only fails if db is closed
	return id
}

// load makes a new copy, without the free pages of the database.
func (c *Copy) load(options *bbolt.Options) error {
	c.saved, c.packed = 0, 0 // its IDs begin anew
	if err := errors.Join(atomicfile.Remove(c.basePath()), atomicfile.Remove(c.path)); err != nil {
		return err
	}
	db, err := bbolt.Open(c.path, 0o600, options)
	if err != nil {
		return err
	}
	diff, _, err := diffOf(db, c.disk)
	if err == nil {
		err = db.Update(func(tx *bbolt.Tx) error { return apply(tx, diff) })
	}
	if err == nil {
		err = unpack(db)
	}
	return errors.Join(err, db.Close())
}

// Save writes all changes of db, the open working copy, to the disk. Without any, it writes nothing.
func (c *Copy) Save(db *bbolt.DB) error { return c.save(db, &c.saved, apply) }

// SavePacked is like Save for changes that will mostly be undone soon. bbolt takes a page or more for each bucket that
// changes, and for each one above it. So while they are small, all changes since the last Save are stored as one compressed value.
func (c *Copy) SavePacked(db *bbolt.DB) error { return c.save(db, &c.packed, pack) }

// save writes the changes of db, unless last says that this has been done.
func (c *Copy) save(db *bbolt.DB, last *int, write func(tx *bbolt.Tx, diff []byte) error) error {
	wanted := lastTransaction(db)
	c.mu.Lock()
	defer c.mu.Unlock()
	if *last >= wanted && wanted > 0 {
		return nil // together with the changes of another caller
	}
	diff, id, err := diffOf(c.disk, db)
	if err == nil && len(diff) > 0 {
		err = c.disk.Update(func(tx *bbolt.Tx) error { return write(tx, diff) })
	}
	if err == nil {
		err = c.noteBase()
	}
	if err != nil {
		return fmt.Errorf("save %s: %w", c.disk.Path(), err)
	}
	*last, c.packed = id, id
	return nil
}

// Close closes the database on disk, without saving anything.
func (c *Copy) Close() error { return c.disk.Close() }

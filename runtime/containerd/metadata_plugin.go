package containerd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"go.etcd.io/bbolt"

	"skiff/runtime/containerd/workingcopy"
)

// metadataDB is containerd's main database, as a working copy. A pod takes fifteen transactions to start, of which the
// disk only needs the result: CreateContainer saves them, and exitSaver how a container has ended. Other changes,
// such as those of images, are saved before their transaction returns.
type metadataDB struct {
	*bbolt.DB
	copy *workingcopy.Copy
	// room is the budget for the records of containers.
	room int64

	// opened is the last writer of a blob that the current transaction has opened, nil for none.
	opened atomic.Pointer[content.Writer]

	// mu is held during a transaction that writes.
	mu sync.Mutex
	// durable is the last result of durableState. unsaved is true until a change of that has been saved.
	durable string
	unsaved bool
}

// registerMetadata registers db in place of containerd's own plugin.
func registerMetadata(db *metadataDB, c *Config) {
	registry.Register(&plugin.Registration{
		Type: plugins.MetadataPlugin, ID: "bolt", Requires: []plugin.Type{plugins.ContentPlugin, plugins.EventPlugin, plugins.SnapshotPlugin},
		InitFn: func(ic *plugin.InitContext) (any, error) {
			blobs, errBlobs := ic.GetSingle(plugins.ContentPlugin)
			publisher, errEvents := ic.GetSingle(plugins.EventPlugin)
			found, errSnapshotters := ic.GetByType(plugins.SnapshotPlugin)
			if err := errors.Join(errBlobs, errEvents, errSnapshotters, db.open(c.Layout)); err != nil {
				return nil, err
			}
			snapshotters := map[string]snapshots.Snapshotter{}
			for name, s := range found {
				snapshotters[name] = s.(snapshots.Snapshotter)
			}
			m := metadata.NewDB(db, blobStore{blobs.(localBlobs), db}, snapshotters, metadata.WithEventsPublisher(volumeLinker{publisher.(events.Publisher), c.Layout}))
			if err := m.Init(ic.Context); err != nil {
				return nil, err
			}
			return m, c.prepareStatuses(namespaces.WithNamespace(ic.Context, namespace), m)
		},
	})
}

// prepareStatuses brings the status files of containers up to date, before the plugins that load them start.
func (c *Config) prepareStatuses(ctx context.Context, db *metadata.DB) error {
	all, err := metadata.NewContainerStore(db).List(ctx, criContainerFilter)
	if err != nil {
		return err
	}
	if err := c.restoreStatuses(all); err != nil {
		return fmt.Errorf("restore the statuses of containers: %w", err)
	}
	if err := recoverExitCodes(ctx, c.Layout, c.Logger); err != nil {
		c.Logger.Warn("cannot recover the exit codes of containers that exited while skiff was down", "err", err)
	}
	return nil
}

func (m *metadataDB) open(l Layout) (err error) {
	options := &bbolt.Options{NoFreelistSync: true, NoStatistics: true} // as containerd's
	path := l.workingCopy(l.metadataDB())
	if m.copy, err = workingcopy.Open(l.metadataDB(), path, options); err != nil {
		return err
	}
	if m.room, err = recordRoom(path); err == nil {
		m.DB, err = bbolt.Open(path, 0o600, options)
	}
	if err != nil {
		return errors.Join(err, m.copy.Close())
	}
	m.unsaved = !m.copy.Loaded // the last process may have been killed before it could save
	return m.View(func(tx *bbolt.Tx) error { m.durable = durableState(tx); return nil })
}

// workingCopy returns the path of the working copy of a database.
func (l Layout) workingCopy(database string) string {
	return filepath.Join(l.State, "databases", filepath.Base(database))
}

// Update implements metadata.Transactor. If a change cannot be saved, this and all later transactions take effect but
// return an error, until it can. So the garbage collector removes no files that the database on disk refers to.
func (m *metadataDB) Update(change func(*bbolt.Tx) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.opened.Store(nil)
	err := m.DB.Update(withinBudget(change, m.room))
	if err == nil {
		err = m.View(func(tx *bbolt.Tx) error {
			now := durableState(tx)
			m.durable, m.unsaved = now, m.unsaved || now != m.durable
			return nil
		})
	}
	if err == nil && m.unsaved {
		err = m.save()
		m.unsaved = err != nil
	}
	if w := m.opened.Swap(nil); w != nil && m.unsaved && err != nil {
		_ = (*w).Close() // containerd drops it, and each later pull or import of the blob would wait for its lock forever
	}
	return err
}

// localBlobs is containerd's store of blobs, with the method that its garbage collector looks for.
type localBlobs interface {
	content.Store
	WalkStatusRefs(context.Context, func(string) error) error
}

// blobStore tells db about the writers that it opens.
type blobStore struct {
	localBlobs
	db *metadataDB
}

// Writer implements content.Ingester.
func (s blobStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	w, err := s.localBlobs.Writer(ctx, opts...)
	if err == nil {
		s.db.opened.Store(&w)
	}
	return w, err
}

func (m *metadataDB) save() error { return m.copy.Save(m.DB) }

// savePods is like save for changes that only concern pods.
func (m *metadataDB) savePods() error { return m.copy.SavePacked(m.DB) }

// Close saves and closes the database.
func (m *metadataDB) Close() error { return errors.Join(m.save(), m.DB.Close(), m.copy.Close()) }

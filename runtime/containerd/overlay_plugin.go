package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/core/snapshots/storage"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay/overlayutils"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"github.com/containerd/platforms"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"github.com/moby/sys/userns"
	"go.etcd.io/bbolt"

	"skiff/internal/files/diskusage"
	"skiff/internal/files/rmtree"
	"skiff/runtime/containerd/workingcopy"
)

// overlaySnapshotter is containerd's snapshotter, except for the methods that go through a container's
// files. Containers can create any number of them, and nest directories as deeply as they like.
//
// Its database is a working copy. The writable layers of pods are of no use after a power cut, so only the changes of
// other snapshots are saved.
type overlaySnapshotter struct {
	snapshots.Snapshotter
	store *storage.MetaStore
	copy  *workingcopy.Copy
	// saveMetadata saves the main database.
	saveMetadata func() error
	// dir has a directory for each snapshot, named by its ID.
	dir string
}

// registerOverlaySnapshotter registers the snapshotter in place of containerd's own plugin, with the
// same capabilities.
func registerOverlaySnapshotter(l Layout, saveMetadata func() error) {
	registry.Register(&plugin.Registration{Type: plugins.SnapshotPlugin, ID: snapshotterOverlay, InitFn: func(ic *plugin.InitContext) (any, error) {
		ic.Meta.Platforms = append(ic.Meta.Platforms, platforms.DefaultSpec())
		ic.Meta.Capabilities = append(ic.Meta.Capabilities, "only-remap-ids")
		var opts []overlay.Opt
		if ok, err := overlayutils.SupportsIDMappedMounts(); err == nil && ok {
			opts = append(opts, overlay.WithRemapIDs)
			ic.Meta.Capabilities = append(ic.Meta.Capabilities, "remap-ids")
		}
		if !userns.RunningInUserNS() {
			ic.Meta.Capabilities = append(ic.Meta.Capabilities, snapshots.RebaseCap)
		}
		ic.Meta.Exports[plugins.SnapshotterRootDir] = ic.Properties[plugins.PropertyRootDir]
		return newOverlaySnapshotter(l, saveMetadata, opts...)
	}})
}

func newOverlaySnapshotter(l Layout, saveMetadata func() error, opts ...overlay.Opt) (_ *overlaySnapshotter, err error) {
	database := l.snapshotsDB(snapshotterOverlay)
	root := filepath.Dir(database)
	s := &overlaySnapshotter{saveMetadata: saveMetadata, dir: filepath.Join(root, "snapshots")}
	if err := os.MkdirAll(root, 0o700); err != nil {
		return nil, err
	}
	if s.store, err = storage.NewMetaStore(l.workingCopy(database)); err != nil {
		return nil, err
	}
	if s.Snapshotter, err = overlay.NewSnapshotter(root, append(opts, overlay.AsynchronousRemove, overlay.WithMetaStore(s.store))...); err != nil {
		return nil, err
	}
	if s.copy, err = workingcopy.Open(database, l.workingCopy(database), nil); err != nil {
		return nil, err
	}
	return s, s.freeNames(context.Background())
}

// freeNames renames the directories of snapshots that a power cut has undone, because their IDs will be used again.
// Cleanup removes them later, which can take long.
func (s *overlaySnapshotter) freeNames(ctx context.Context) error {
	dirs, err := s.removed(ctx)
	for _, dir := range dirs {
		if _, notID := strconv.ParseUint(filepath.Base(dir), 10, 64); notID == nil {
			err = errors.Join(err, os.Rename(dir, filepath.Join(s.dir, "rm-"+rand.Text())))
		}
	}
	return err
}

func (s *overlaySnapshotter) save(ctx context.Context) error {
	_, tx, err := s.store.TransactionContext(ctx, false)
	if err != nil {
		return err
	}
	db := tx.(*bbolt.Tx).DB()
	return errors.Join(tx.Rollback(), s.copy.Save(db))
}

// Prepare implements snapshots.Snapshotter. Other clients than CRI start their containers again after a reboot.
func (s *overlaySnapshotter) Prepare(ctx context.Context, key, parent string, opts ...snapshots.Opt) ([]mount.Mount, error) {
	mounts, err := s.Snapshotter.Prepare(ctx, key, parent, opts...)
	if err == nil && !isOfCRI(key) {
		err = s.save(ctx)
	}
	return mounts, err
}

// Commit implements snapshots.Snapshotter. A layer is on disk before the main database refers to it.
func (s *overlaySnapshotter) Commit(ctx context.Context, name, key string, opts ...snapshots.Opt) error {
	if err := s.Snapshotter.Commit(ctx, name, key, opts...); err != nil {
		return err
	}
	return s.save(ctx)
}

// Remove implements snapshots.Snapshotter. Neither database on disk refers to a layer when its files are removed.
func (s *overlaySnapshotter) Remove(ctx context.Context, key string) error {
	if info, err := s.Stat(ctx, key); err != nil || info.Kind != snapshots.KindCommitted && isOfCRI(key) {
		return s.Snapshotter.Remove(ctx, key)
	}
	if err := s.saveMetadata(); err != nil {
		return err
	}
	if err := s.Snapshotter.Remove(ctx, key); err != nil {
		return err
	}
	return s.save(ctx)
}

// Close implements snapshots.Snapshotter.
func (s *overlaySnapshotter) Close() error {
	return errors.Join(s.save(context.Background()), s.Snapshotter.Close(), s.copy.Close())
}

// Usage implements snapshots.Snapshotter. containerd's implementation keeps all inodes, and all names
// in a directory, in memory.
func (s *overlaySnapshotter) Usage(ctx context.Context, key string) (usage snapshots.Usage, err error) {
	var id string
	var info snapshots.Info
	err = s.store.WithTransaction(ctx, false, func(ctx context.Context) error {
		id, info, usage, err = storage.GetInfo(ctx, key)
		return err
	})
	if err != nil || info.Kind != snapshots.KindActive {
		return usage, err
	}
	found, err := diskusage.Of(ctx, filepath.Join(s.dir, id, "fs"))
	return snapshots.Usage{Size: found.Bytes, Inodes: found.Inodes}, err
}

// Cleanup implements snapshots.Cleaner. It removes the directories of snapshots that were removed.
func (s *overlaySnapshotter) Cleanup(ctx context.Context) error {
	removed, err := s.removed(ctx)
	if err != nil {
		return fmt.Errorf("find the directories of removed snapshots: %w", err)
	}
	for _, dir := range removed {
		if err := rmtree.Remove(dir); err != nil {
			log.G(ctx).WithError(err).WithField("path", dir).Warn("cannot remove the files of a container")
		}
	}
	return nil
}

// removed returns the directories that belong to no snapshot. New ones are created in write
// transactions, so it uses one as well.
func (s *overlaySnapshotter) removed(ctx context.Context) (dirs []string, err error) {
	err = s.store.WithTransaction(ctx, true, func(ctx context.Context) error {
		ids, err := storage.IDMap(ctx)
		if err != nil && !errdefs.IsNotFound(err) { // there has never been a snapshot
			return err
		}
		entries, err := os.ReadDir(s.dir)
		for _, e := range entries {
			if _, ok := ids[e.Name()]; !ok {
				dirs = append(dirs, filepath.Join(s.dir, e.Name()))
			}
		}
		return err
	})
	return dirs, err
}

package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/core/snapshots/storage"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay/overlayutils"
	"github.com/containerd/log"
	"github.com/containerd/platforms"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"github.com/moby/sys/userns"

	"skiff/internal/files/diskusage"
	"skiff/internal/files/rmtree"
)

// overlaySnapshotter is containerd's snapshotter, except for the methods that go through a container's
// files. Containers can create any number of them, and nest directories as deeply as they like.
type overlaySnapshotter struct {
	snapshots.Snapshotter
	store *storage.MetaStore
	// dir has a directory for each snapshot, named by its ID.
	dir string
}

// registerOverlaySnapshotter registers the snapshotter in place of containerd's own plugin, with the
// same capabilities.
func registerOverlaySnapshotter() {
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
		root := ic.Properties[plugins.PropertyRootDir]
		ic.Meta.Exports[plugins.SnapshotterRootDir] = root
		return newOverlaySnapshotter(root, opts...)
	}})
}

func newOverlaySnapshotter(root string, opts ...overlay.Opt) (*overlaySnapshotter, error) {
	if err := os.MkdirAll(root, 0o700); err != nil {
		return nil, err
	}
	store, err := storage.NewMetaStore(filepath.Join(root, "metadata.db"))
	if err != nil {
		return nil, err
	}
	s, err := overlay.NewSnapshotter(root, append(opts, overlay.AsynchronousRemove, overlay.WithMetaStore(store))...)
	if err != nil {
		return nil, err
	}
	return &overlaySnapshotter{Snapshotter: s, store: store, dir: filepath.Join(root, "snapshots")}, nil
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
		if err != nil {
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

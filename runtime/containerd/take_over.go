package containerd

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/rootfs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"
)

// TakeOver adds an image of another containerd with the same names, digests and ID, and unpacks it. It can be repeated.
//
// Only blobs are hard links. Unpacked files would save more, but containers on both sides would see a second link,
// and cron, for one, refuses such files.
func (d *Daemon) TakeOver(ctx context.Context, from *Foreign, img ForeignImage) error {
	ctx, done, err := d.services.client.WithLease(namespaces.WithNamespace(ctx, namespace))
	if err != nil {
		return err
	}
	defer done(context.WithoutCancel(ctx))
	for _, r := range img.records {
		if err := d.restoreBlobs(ctx, from.layout.blobs(), r.Target); err != nil {
			return err
		}
	}
	var chain []digest.Digest
	for i, l := range img.layers {
		applier := diff.Applier(d.services.client.DiffService())
		if l.discarded {
			applier = layerCopier{d, from, img.snapshotter, img.layers[:i+1]}
		}
		if err := d.cfg.checkFree(); err != nil {
			return err
		}
		layer := rootfs.Layer{Blob: l.blob, Diff: ocispec.Descriptor{Digest: l.diffID}}
		if _, err := rootfs.ApplyLayer(ctx, layer, chain, d.services.client.SnapshotService(d.snapshotter), applier); err != nil {
			return err
		}
		chain = append(chain, l.diffID)
	}
	for _, r := range img.records {
		if err := client.NewImage(d.services.client, r).Unpack(ctx, d.snapshotter); err != nil { // it ties the layers to the image
			return err
		}
		labels := map[string]string{labelManaged: "managed"}
		if pinned := r.Labels[labelPinned]; pinned != "" {
			labels[labelPinned] = pinned
		}
		if err := d.nameImage(ctx, r.Name, r.Target, labels); err != nil {
			return err
		}
	}
	return nil
}

// SyncImages makes the images that TakeOver has added survive a power cut, and damage to containerd's database.
func (d *Daemon) SyncImages(ctx context.Context) error {
	if err := d.pause.wait(ctx); err != nil {
		return err
	}
	d.saveImageList(ctx)
	return syncPath(d.cfg.Root, unix.Syncfs)
}

// layerCopier unpacks the last of some layers without its blob, from the files that another containerd has unpacked.
type layerCopier struct {
	d           *Daemon
	from        *Foreign
	snapshotter string
	layers      []foreignLayer
}

// Apply implements diff.Applier.
func (c layerCopier) Apply(ctx context.Context, _ ocispec.Descriptor, mounts []mount.Mount, _ ...diff.ApplyOpt) (ocispec.Descriptor, error) {
	// ctx has this daemon's lease. The other one's removes the views, at the latest when it expires.
	theirs, done, err := c.from.client.WithLease(namespaces.WithNamespace(context.Background(), namespace))
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	defer done(theirs)
	parents := []string{""}
	for _, l := range c.layers {
		parents = append(parents, l.chainID.String())
	}
	var views [][]mount.Mount
	for _, parent := range parents[len(parents)-2:] {
		view, err := c.from.client.SnapshotService(c.snapshotter).View(theirs, "skiff-"+rand.Text(), parent)
		if err != nil {
			return ocispec.Descriptor{}, fmt.Errorf("read the unpacked layer: %w", err)
		}
		views = append(views, view)
	}
	differ := c.d.services.client.DiffService()
	blob, err := differ.Compare(ctx, views[0], views[1], diff.WithMediaType(ocispec.MediaTypeImageLayer))
	if err == nil {
		_, err = differ.Apply(ctx, blob, mounts)
	}
	// The files are the same, but not the bytes of their archive.
	return ocispec.Descriptor{Digest: c.layers[len(c.layers)-1].diffID}, err
}

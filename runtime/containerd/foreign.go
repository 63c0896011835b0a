package containerd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"
)

// Foreign is the running containerd of another distribution on this box, whose images a Daemon can take over.
type Foreign struct {
	client *client.Client
	layout Layout
}

// OpenForeign connects to the containerd with the given socket and root directory.
func OpenForeign(socket, root string) (*Foreign, error) {
	if _, err := os.Stat(socket); err != nil { // the client would wait for it
		return nil, err
	}
	c, err := client.New(socket)
	if err != nil {
		return nil, err
	}
	return &Foreign{c, Layout{Root: root}}, nil
}

// Close closes the connection.
func (f *Foreign) Close() error { return f.client.Close() }

// ForeignImage is an image with all its names.
type ForeignImage struct {
	// ID is the digest of its configuration, "" if that is missing.
	ID string
	// Names are its tags, and then its digests, with their repositories.
	Names []string
	// Pulled is set if it has come from a registry and is not pinned. Others may exist nowhere else.
	Pulled bool
	// Used is set if a container has it, even one that has ended.
	Used bool
	// Incomplete is set if it lacks something that this box needs to run it.
	Incomplete bool
	// Discarded is set if some layers only exist unpacked.
	Discarded bool

	records []images.Image
	layers  []foreignLayer
	// snapshotter has the unpacked layers, if there are any.
	snapshotter string
}

type foreignLayer struct {
	blob            ocispec.Descriptor
	diffID, chainID digest.Digest
	discarded       bool
	// size is what the layer takes when it is unpacked, in bytes.
	size int64
}

// Name returns the image's first name.
func (i ForeignImage) Name() string { return append(slices.Clip(i.Names), i.ID)[0] }

// Images returns the images that pods can use. It changes nothing.
func (f *Foreign) Images(ctx context.Context) (all []ForeignImage, err error) {
	ctx = namespaces.WithNamespace(ctx, namespace)
	records, err := f.client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	users, err := f.client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	rank := func(r images.Image) int { return strings.Count(r.Name, "@") + 2*strings.Count("/"+r.Name, "/sha256:") }
	slices.SortStableFunc(records, func(a, b images.Image) int { return rank(a) - rank(b) })
	for _, r := range records {
		img, err := f.inspect(ctx, r)
		if err != nil {
			return nil, fmt.Errorf("image %s: %w", r.Name, err)
		}
		i := slices.IndexFunc(all, func(other ForeignImage) bool { return other.ID == img.ID && img.ID != "" })
		if i < 0 {
			i, all = len(all), append(all, img)
		}
		all[i].records = append(all[i].records, r)
		all[i].Used = all[i].Used || slices.ContainsFunc(users, func(c containers.Container) bool { return c.Image == r.Name })
		if r.Name != img.ID {
			all[i].Names = append(all[i].Names, r.Name)
		}
		all[i].Pulled = all[i].Pulled && img.Pulled
	}
	return all, nil
}

func (f *Foreign) inspect(ctx context.Context, r images.Image) (img ForeignImage, err error) {
	store := f.client.ContentStore()
	manifest, err := images.Manifest(ctx, store, r.Target, platforms.Default())
	var diffIDs []digest.Digest
	if err == nil {
		diffIDs, err = images.RootFS(ctx, store, manifest.Config)
	}
	blobs := slices.DeleteFunc(manifest.Layers, func(d ocispec.Descriptor) bool { return !images.IsLayerType(d.MediaType) })
	if err != nil || len(blobs) != len(diffIDs) {
		if ctx.Err() != nil || errdefs.IsUnavailable(err) {
			return img, err
		}
		return ForeignImage{Incomplete: true}, nil // or for another platform, or not an image
	}
	config, err := store.Info(ctx, manifest.Config.Digest)
	if err != nil {
		return img, err
	}
	img.ID = config.Digest.String()
	for label := range config.Labels {
		img.Pulled = img.Pulled || strings.HasPrefix(label, labels.LabelDistributionSource) && r.Labels[labelPinned] == ""
		if name, ok := strings.CutPrefix(label, "containerd.io/gc.ref.snapshot."); ok {
			img.snapshotter = name
		}
	}
	for i, chainID := range identity.ChainIDs(slices.Clone(diffIDs)) {
		l := foreignLayer{blob: blobs[i], diffID: diffIDs[i], chainID: chainID, size: 3 * blobs[i].Size} // the usual compression
		_, missing := store.Info(ctx, l.blob.Digest)
		usage, packed := f.client.SnapshotService(img.snapshotter).Usage(ctx, chainID.String())
		if packed == nil {
			l.size = usage.Size
		}
		l.discarded = missing != nil
		img.Discarded, img.Incomplete = img.Discarded || l.discarded, img.Incomplete || l.discarded && packed != nil
		img.layers = append(img.layers, l)
	}
	return img, nil
}

// Space returns how many bytes images need in a directory. Their blobs need none where they can be hard links.
func (f *Foreign) Space(all []ForeignImage, dir string) (bytes int64) {
	linked := sameMount(f.layout.blobs(), dir)
	sizes := map[string]int64{}
	for _, img := range all {
		for _, l := range img.layers {
			sizes["snapshot "+l.chainID.String()] = l.size
			if l.discarded {
				sizes["copy "+l.chainID.String()] = l.size
			} else if !linked {
				sizes["blob "+l.blob.Digest.String()] = l.blob.Size
			}
		}
	}
	for _, size := range sizes {
		bytes += size
	}
	return bytes
}

func sameMount(a, b string) bool {
	var x, y unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, a, 0, unix.STATX_MNT_ID, &x) == nil && unix.Statx(unix.AT_FDCWD, b, 0, unix.STATX_MNT_ID, &y) == nil &&
		x.Mnt_id == y.Mnt_id && x.Dev_major == y.Dev_major && x.Dev_minor == y.Dev_minor
}

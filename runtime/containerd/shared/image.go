package shared

import (
	"context"
	"io"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skiff/internal/protocol/imageshare"
	"skiff/runtime/containerd/registry"
)

// maxManifests limits the indexes and manifests of an image that are looked at.
const maxManifests = 256

// image is an image on the node, with only the content that it owns.
type image struct {
	store      content.Store
	repository string
	root       ocispec.Descriptor
	updated    time.Time
	access     imageshare.Access
}

// size returns the size of content in bytes, and whether the node has it and the image owns it.
func (i image) size(ctx context.Context, d digest.Digest) (int64, bool) {
	if d.Validate() != nil {
		return 0, false
	}
	info, err := i.store.Info(ctx, d)
	return info.Size, err == nil && (i.access.Imported || registry.Proven(info, i.repository))
}

// ReaderAt implements content.Provider for what is read into memory: indexes, manifests and configurations.
func (i image) ReaderAt(ctx context.Context, desc ocispec.Descriptor) (content.ReaderAt, error) {
	if size, owned := i.size(ctx, desc.Digest); !owned || size > docker.MaxManifestSize {
		return nil, errdefs.ErrNotFound
	}
	return i.store.ReaderAt(ctx, desc)
}

// manifests returns the root and the indexes and manifests below it.
func (i image) manifests(ctx context.Context) (list []ocispec.Descriptor) {
	queue := []ocispec.Descriptor{i.root}
	for n := 0; n < min(len(queue), maxManifests); n++ {
		desc := queue[n]
		if _, owned := i.size(ctx, desc.Digest); !owned {
			continue
		}
		if images.IsIndexType(desc.MediaType) {
			children, _ := images.Children(ctx, i, desc) // without them, the image is incomplete
			queue = append(queue, children[:min(len(children), maxManifests)]...)
		} else if !images.IsManifestType(desc.MediaType) {
			continue
		}
		list = append(list, desc)
	}
	return list
}

// complete reports whether everything is there that a node with that platform needs.
func (i image) complete(ctx context.Context, platform platforms.MatchComparer) bool {
	manifest, err := images.Manifest(ctx, i, i.root, platform)
	if err != nil {
		return false
	}
	for _, desc := range append(manifest.Layers, manifest.Config) {
		if _, owned := i.size(ctx, desc.Digest); !owned {
			return false
		}
	}
	found, err := images.ConfigPlatform(ctx, i, manifest.Config)
	return err == nil && (found.Architecture == "" || platform.Match(found))
}

// open returns content from an offset on. It stays readable if the image is removed in the meantime.
func (i image) open(ctx context.Context, d digest.Digest, offset int64) (io.ReadCloser, error) {
	size, owned := i.size(ctx, d)
	if !owned || offset < 0 || offset > size {
		return nil, errNotFound
	}
	r, err := i.store.ReaderAt(ctx, ocispec.Descriptor{Digest: d, Size: size})
	if err != nil {
		return nil, errNotFound
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(r, offset, size-offset), r}, nil
}

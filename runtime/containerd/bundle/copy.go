package bundle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxDepth limits how deeply indexes are nested.
const maxDepth = 4

// copier copies the content of an image for one platform.
type copier struct {
	archive  *archive
	fetcher  remotes.Fetcher
	platform ocispec.Platform
}

// copy copies an index or a manifest, and what a box of the platform would pull from it.
func (c *copier) copy(ctx context.Context, d ocispec.Descriptor, depth int) error {
	match := platforms.Only(c.platform)
	missing := fmt.Errorf("the image does not exist for %s", platforms.Format(c.platform))
	if images.IsIndexType(d.MediaType) && depth < maxDepth {
		var index ocispec.Index
		if err := c.copyJSON(ctx, d, &index); err != nil {
			return err
		}
		if best := bestOf(index.Manifests, match); best != nil {
			return c.copy(ctx, *best, depth+1)
		}
		return missing
	}
	if !images.IsManifestType(d.MediaType) {
		return fmt.Errorf("content of type %q is not an image", d.MediaType)
	}
	var manifest ocispec.Manifest
	var config ocispec.Platform
	if err := c.copyJSON(ctx, d, &manifest); err != nil {
		return err
	}
	if err := c.copyJSON(ctx, manifest.Config, &config); err != nil {
		return err
	}
	if d.Platform == nil && config.Architecture != "" && !match.Match(config) {
		return missing
	}
	for _, layer := range manifest.Layers {
		if err := c.copyLayer(ctx, layer); err != nil {
			return err
		}
	}
	return nil
}

// bestOf returns the entry of an index that containerd would choose, or nil.
func bestOf(entries []ocispec.Descriptor, match platforms.MatchComparer) (best *ocispec.Descriptor) {
	for i, e := range entries {
		switch {
		case e.Platform != nil && !match.Match(*e.Platform):
		case best == nil, e.Platform != nil && (best.Platform == nil || match.Less(*e.Platform, *best.Platform)):
			best = &entries[i]
		}
	}
	return best
}

func (c *copier) open(ctx context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
	if err := d.Digest.Validate(); err != nil {
		return nil, fmt.Errorf("the registry sent an invalid digest: %w", err)
	}
	return c.fetcher.Fetch(ctx, d)
}

// copyJSON copies a small blob, and decodes it.
func (c *copier) copyJSON(ctx context.Context, d ocispec.Descriptor, into any) error {
	r, err := c.open(ctx, d)
	if err != nil {
		return err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, docker.MaxManifestSize))
	if err != nil {
		return err
	}
	if d.Digest.Algorithm().FromBytes(text) != d.Digest || json.Unmarshal(text, into) != nil {
		return errors.New("the registry or a mirror sent a damaged manifest or configuration")
	}
	return c.archive.writeBlob(d, bytes.NewReader(text))
}

func (c *copier) copyLayer(ctx context.Context, d ocispec.Descriptor) error {
	if c.archive.written[d.Digest] {
		return nil
	}
	r, err := c.open(ctx, d)
	if err != nil {
		return err
	}
	defer r.Close()
	return c.archive.writeBlob(d, r)
}

package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// containerd skips a layer if it has unpacked one with the diff ID in the image's configuration. So an image could get
// the files of a private one by naming their diff IDs, which a bill of materials lists. And a node that has skipped a
// layer could not send it to others.

// CheckLayers downloads the layers that containerd has skipped. It returns an error unless the registry has each layer
// of the pulled image, and each contains what the configuration says.
func (s *Source) CheckLayers(ctx context.Context, store content.Store, image ocispec.Descriptor) error {
	checked := map[digest.Digest]bool{}
	for _, value := range s.manifests.Range {
		children := value.([]ocispec.Descriptor)
		if len(children) == 0 {
			continue
		}
		if err := s.checkLayers(ctx, store, children[0], children[1:]); err != nil {
			return err
		}
		checked[children[0].Digest] = true
	}
	// CRI also runs the manifests for similar platforms, which are not pulled, if the node happens to have them.
	if config, err := images.Config(ctx, store, image, platforms.Default()); err == nil && !checked[config.Digest] {
		return fmt.Errorf("the image does not exist for %s", platforms.DefaultString())
	}
	return nil
}

func (s *Source) checkLayers(ctx context.Context, store content.Store, config ocispec.Descriptor, layers []ocispec.Descriptor) error {
	text, err := content.ReadBlob(ctx, store, config)
	if err != nil {
		return err
	}
	var parsed struct{ RootFS ocispec.RootFS }
	if json.Unmarshal(text, &parsed) != nil || len(parsed.RootFS.DiffIDs) == 0 {
		return nil // it has no files
	}
	files := parsed.RootFS
	layers = slices.DeleteFunc(slices.Clone(layers), func(d ocispec.Descriptor) bool { return !images.IsLayerType(d.MediaType) })
	if len(layers) != len(files.DiffIDs) {
		return fmt.Errorf("the image has %d layers, but its configuration lists %d", len(layers), len(files.DiffIDs))
	}
	for i, layer := range layers {
		if err := s.ensure(ctx, store, layer); err != nil {
			return err
		}
		if err := s.checkPossession(ctx, store, layer); err != nil {
			return err
		}
		layer.MediaType = ocispec.MediaTypeImageLayerGzip // so that the content says whether it is compressed
		id, err := images.GetDiffID(ctx, store, layer)
		if err != nil {
			return fmt.Errorf("read layer %s: %w", layer.Digest, err)
		}
		if id != files.DiffIDs[i] {
			return fmt.Errorf("layer %s does not contain what the image's configuration says", layer.Digest)
		}
	}
	return nil
}

// ensure downloads content unless the node has it.
func (s *Source) ensure(ctx context.Context, store content.Store, desc ocispec.Descriptor) error {
	if _, err := store.Info(ctx, desc.Digest); !errdefs.IsNotFound(err) {
		return err
	}
	fetcher, err := s.Fetcher(ctx, s.ref)
	if err != nil {
		return err
	}
	if err := remotes.Fetch(ctx, store, fetcher, desc); !errdefs.IsAlreadyExists(err) {
		return err
	}
	return nil
}

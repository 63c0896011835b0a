package containerd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
	imagestore "skiff/runtime/containerd/images"
)

// ExportImages writes an OCI layout with images, from which ImportImages restores all their names
// and digests. It contains each platform whose content is on the node.
func (d *Daemon) ExportImages(ctx context.Context, w io.Writer, r imagestore.ExportRequest) error {
	selected, err := d.imagesToExport(ctx, r.Names)
	if err != nil {
		return err
	}
	wanted, err := parsePlatforms(r.Platforms)
	if err != nil {
		return err
	}
	ctx = namespaces.WithNamespace(ctx, namespace)
	store := d.services.client.ContentStore()
	opts := []archive.ExportOpt{archive.WithPlatform(platforms.Default()), archive.WithAllPlatforms(), archive.WithSkipMissing(store)}
	for _, img := range selected {
		named, err := d.exportedNames(ctx, img)
		if err != nil {
			return err
		}
		for _, n := range named {
			for _, p := range append([]ocispec.Platform{platforms.DefaultSpec()}, wanted...) {
				if ok, err := d.hasPlatform(ctx, n.Target, p); err != nil || !ok {
					return orError(err, "image %s has no content for %s on this node; download it with `skiff images pull --platform %[2]s %[1]s`", n.Name, platforms.Format(p))
				}
			}
			if strings.Contains(n.Name, "@") {
				opts = append(opts, archive.WithSkipDockerManifest()) // it can contain only tags
			}
		}
		opts = append(opts, archive.WithImages(named))
	}
	return archive.Export(ctx, store, w, opts...)
}

// orError returns err, or an error with this text if err is nil.
func orError(err error, format string, args ...any) error {
	if err != nil {
		return err
	}
	return fmt.Errorf(format, args...)
}

// imagesToExport returns the images with these names, or all except for the pause image.
func (d *Daemon) imagesToExport(ctx context.Context, names []string) (selected []*runtimeapi.Image, err error) {
	if len(names) == 0 {
		resp, err := d.Images().ListImages(ctx, &runtimeapi.ListImagesRequest{})
		if err != nil {
			return nil, err
		}
		return slices.DeleteFunc(resp.Images, func(i *runtimeapi.Image) bool {
			return slices.Contains(i.RepoTags, d.cfg.Pause.Name) || len(i.RepoTags)+len(i.RepoDigests) == 0
		}), nil
	}
	for _, name := range names {
		img, err := d.findImage(ctx, name)
		if err != nil {
			return nil, err
		}
		if len(img.RepoTags)+len(img.RepoDigests) == 0 {
			return nil, fmt.Errorf("image %s has no name, so no other box could use it", name)
		}
		if !slices.ContainsFunc(selected, func(o *runtimeapi.Image) bool { return o.Id == img.Id }) {
			selected = append(selected, img)
		}
	}
	return selected, nil
}

// exportedNames returns an image once for each of its names, except for those that an import derives
// from others: the digests of what a tag refers to.
func (d *Daemon) exportedNames(ctx context.Context, img *runtimeapi.Image) (named []images.Image, err error) {
	for _, name := range slices.Concat(img.RepoTags, img.RepoDigests) {
		i, err := d.services.client.ImageService().Get(ctx, name)
		if err != nil {
			return nil, err
		}
		derived, err := d.isDerived(ctx, name, named)
		if err != nil {
			return nil, err
		}
		if !derived {
			named = append(named, i)
		}
	}
	return named, nil
}

func (d *Daemon) isDerived(ctx context.Context, name string, others []images.Image) (bool, error) {
	repository, dgst, ok := strings.Cut(name, "@")
	if !ok {
		return false, nil
	}
	for _, o := range others {
		if imageshare.Repository(o.Name) != repository {
			continue
		}
		if found, err := d.manifestWith(ctx, o.Target, digest.Digest(dgst)); err != nil || found != nil {
			return found != nil, err
		}
	}
	return false, nil
}

func parsePlatforms(texts []string) ([]ocispec.Platform, error) {
	out := make([]ocispec.Platform, len(texts))
	for i, text := range texts {
		p, err := platforms.Parse(text)
		if err != nil || p.OS == "" || p.Architecture == "" {
			return nil, fmt.Errorf("invalid platform %q, expected one like linux/arm64", text)
		}
		out[i] = p
	}
	return out, nil
}

// hasPlatform reports whether the complete content of an image for a platform is on the node.
func (d *Daemon) hasPlatform(ctx context.Context, image ocispec.Descriptor, p ocispec.Platform) (bool, error) {
	store, match := d.services.client.ContentStore(), platforms.Only(p)
	available, _, _, missing, err := images.Check(ctx, store, image, match)
	if err != nil || !available || len(missing) > 0 {
		return false, err
	}
	config, err := images.Config(ctx, store, image, match)
	if err != nil {
		return false, err
	}
	found, err := images.ConfigPlatform(ctx, store, config)
	return found.Architecture == "" || match.Match(found), err
}

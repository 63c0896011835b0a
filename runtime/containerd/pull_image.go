package containerd

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
	"skiff/runtime/containerd/registry"
)

// PullImage pulls an image for this box, and downloads its content for further platforms, such as
// linux/arm64. It returns the names under which containers find the image.
func (d *Daemon) PullImage(ctx context.Context, name string, more []string, auth *runtimeapi.AuthConfig) ([]string, error) {
	named, err := reference.ParseDockerRef(name)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", name, err)
	}
	wanted, err := parsePlatforms(more)
	if err != nil {
		return nil, err
	}
	pulled, err := d.Images().PullImage(ctx, &runtimeapi.PullImageRequest{Image: &runtimeapi.ImageSpec{Image: named.String()}, Auth: auth})
	if err != nil {
		return nil, err
	}
	if len(wanted) > 0 {
		if err := d.pullPlatforms(namespaces.WithNamespace(ctx, namespace), named, wanted, auth); err != nil {
			return nil, err
		}
	}
	img, err := d.findImage(ctx, pulled.ImageRef)
	if err != nil {
		return nil, err
	}
	names := []string{named.String()}
	for _, n := range img.RepoDigests {
		if imageshare.Repository(n) == named.Name() && !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	return names, nil
}

// pullPlatforms downloads the content of a pulled image for further platforms.
func (d *Daemon) pullPlatforms(ctx context.Context, name reference.Named, wanted []ocispec.Platform, auth *runtimeapi.AuthConfig) error {
	img, err := d.services.client.ImageService().Get(ctx, name.String())
	if err != nil {
		return err
	}
	exact, err := reference.WithDigest(reference.TrimNamed(name), img.Target.Digest)
	if err != nil {
		return err
	}
	ctx, done, err := d.services.client.WithLease(ctx)
	if err != nil {
		return err
	}
	defer done(context.WithoutCancel(ctx))
	fetcher, err := d.cfg.Registries.Source(exact.String(), auth).Fetcher(ctx, exact.String())
	if err != nil {
		return err
	}
	store := d.services.client.ContentStore()
	fetch := images.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if err := remotes.Fetch(ctx, store, fetcher, desc); err != nil && !errdefs.IsAlreadyExists(err) {
			return nil, err
		}
		return nil, nil
	})
	children := images.FilterPlatforms(images.ChildrenHandler(store), platforms.Any(wanted...))
	keep := images.SetChildrenMappedLabels(store, children, platformLabels)
	if err := images.Dispatch(ctx, images.Handlers(fetch, keep), nil, img.Target); err != nil {
		return registry.Explain(err)
	}
	for _, p := range wanted {
		if ok, err := d.hasPlatform(ctx, img.Target, p); err != nil || !ok {
			return orError(err, "image %s does not exist for %s", name, platforms.Format(p))
		}
	}
	return nil
}

package containerd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skiff/runtime/containerd/registry"
)

// nameImage gives an unpacked image a name, and makes CRI load it.
func (d *Daemon) nameImage(ctx context.Context, name string, target ocispec.Descriptor, labels map[string]string) error {
	store := d.services.client.ImageService()
	img := images.Image{Name: name, Target: target, Labels: labels}
	_, err := store.Create(ctx, img)
	if errdefs.IsAlreadyExists(err) {
		fields := []string{"target"}
		for label := range labels {
			fields = append(fields, "labels."+label)
		}
		_, err = store.Update(ctx, img, fields...)
	}
	if err != nil {
		return err
	}
	return d.services.images.UpdateImage(ctx, name)
}

// nameByDigest looks for the image that a name with a digest refers to, and gives it that name. CRI
// only knows the digest with which an image was pulled or imported. But the digest of a
// multi-platform image and that of its manifest for this box's platform are both the image's.
func (d *Daemon) nameByDigest(ctx context.Context, name string) (found bool, err error) {
	named, err := reference.ParseDockerRef(name)
	if err != nil {
		return false, nil // it can be an ID
	}
	pinned, ok := named.(reference.Canonical)
	if !ok {
		return false, nil
	}
	ctx = namespaces.WithNamespace(ctx, namespace)
	list, err := d.services.client.ImageService().List(ctx, fmt.Sprintf("name~=%q", "^"+regexp.QuoteMeta(named.Name())+"[:@]"))
	if err != nil {
		return false, err
	}
	for _, img := range list {
		if img.Labels[labelManaged] == "" || given(img) {
			continue
		}
		target, err := d.manifestWith(ctx, img.Target, pinned.Digest())
		if err != nil {
			return false, err
		}
		if target != nil {
			return true, d.nameImage(ctx, pinned.String(), *target, map[string]string{labelManaged: "managed"})
		}
	}
	return false, nil
}

// given reports whether the user has given an image a digest that is not that of its content.
func given(img images.Image) bool {
	_, dgst, ok := strings.Cut(img.Name, "@")
	return ok && dgst != img.Target.Digest.String()
}

// manifestWith returns the descriptor in an image that has a digest and is for this box's platform,
// nil if there is none.
func (d *Daemon) manifestWith(ctx context.Context, image ocispec.Descriptor, dgst digest.Digest) (*ocispec.Descriptor, error) {
	if image.Digest == dgst {
		return &image, nil
	}
	if !images.IsIndexType(image.MediaType) {
		return nil, nil
	}
	store := d.services.client.ContentStore()
	children, err := images.Children(ctx, store, image)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(children, func(c ocispec.Descriptor) bool { return c.Digest == dgst })
	if i < 0 {
		return nil, nil
	}
	// A pull only checks the manifests for this box's platform. As another one, an index can list a private image.
	if p := children[i].Platform; p != nil && !platforms.NewMatcher(platforms.DefaultSpec()).Match(*p) {
		if info, err := store.Info(ctx, image.Digest); err != nil || registry.Pulled(info) {
			return nil, err
		}
	}
	if ok, err := d.hasPlatform(ctx, children[i], platforms.DefaultSpec()); err != nil || !ok {
		return nil, err
	}
	return &children[i], nil
}

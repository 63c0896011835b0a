package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// archived is an image in an archive.
type archived struct {
	// name is the image's name in the archive, with a repository. It can have a tag, a digest or both.
	name   string
	target ocispec.Descriptor
	// manifests are the digests of the manifests in target, if that is an index.
	manifests []digest.Digest
	// generated is true if the archive has no manifest, so that containerd has written one. Its digest
	// is not that of the image in a registry.
	generated bool
	// nameless is true if the archive has no name for the image, so that name is only its digest.
	nameless bool
	// given is true if the user has set the name, and vouches for its digest.
	given bool
}

func (a archived) image() images.Image { return images.Image{Name: a.name, Target: a.target} }

// matches reports whether the image is known to have a digest.
func (a archived) matches(d digest.Digest) bool {
	return a.given || !a.generated && (d == a.target.Digest || slices.Contains(a.manifests, d))
}

// references returns the full names under which containers find the image: with its tag, and with
// its digest in a registry, as if it had been pulled.
func (a archived) references() ([]string, error) {
	named, err := reference.ParseNormalizedNamed(a.name)
	if err != nil {
		return nil, fmt.Errorf("invalid name: %w", err)
	}
	repository := reference.TrimNamed(named)
	var names []string
	digested, hasDigest := named.(reference.Digested)
	if tagged, ok := named.(reference.Tagged); ok {
		names = append(names, repository.String()+":"+tagged.Tag())
	} else if !hasDigest {
		names = append(names, reference.TagNameOnly(repository).String())
	}
	if hasDigest && a.matches(digested.Digest()) {
		names = append(names, repository.String()+"@"+digested.Digest().String())
	}
	if !a.generated || len(names) == 0 {
		names = append(names, repository.String()+"@"+a.target.Digest.String())
	}
	slices.Sort(names[min(1, len(names)):])
	return slices.Compact(names), nil
}

// readArchive writes the content of an archive to the content store, and returns the images that
// this box can run. base is the repository of images without one.
func (d *Daemon) readArchive(ctx context.Context, tar io.Reader, base string) ([]archived, error) {
	store := &importStore{Store: d.services.client.ContentStore()}
	index, err := archive.ImportIndex(ctx, store, tar)
	if err != nil {
		return nil, err
	}
	var top []ocispec.Descriptor
	children := images.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := images.Children(ctx, store, desc)
		if desc.Digest == index.Digest {
			top = children
		} else if errdefs.IsNotFound(err) {
			return nil, images.ErrSkipDesc // exported without the content for other platforms
		}
		return children, err
	})
	// The labels tell containerd's garbage collector what belongs to an image. Content for other platforms stays,
	// because other nodes may need it.
	keep := images.SetChildrenLabels(store, children)
	if err := images.Walk(ctx, keep, index); err != nil {
		return nil, err
	}
	var found []archived
	for _, desc := range top {
		img, err := inspect(ctx, store, desc)
		if err != nil {
			return nil, err
		}
		if img == nil {
			continue
		}
		img.name, img.generated = nameIn(desc), store.generated
		switch {
		case img.name == "":
			img.name, img.nameless = base+"@"+desc.Digest.String(), true
		case !strings.ContainsAny(img.name, "/:@"):
			img.name = base + ":" + img.name
		}
		found = append(found, *img)
	}
	return found, nil
}

// inspect returns the image of a descriptor, nil if it is for another platform or not an image, but
// for example a signature.
func inspect(ctx context.Context, store content.Store, desc ocispec.Descriptor) (*archived, error) {
	if _, ok := desc.Annotations[images.AnnotationManifestSubject]; ok {
		return nil, nil
	}
	manifest, err := images.Manifest(ctx, store, desc, platforms.Default())
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, layer := range manifest.Layers {
		if !images.IsLayerType(layer.MediaType) {
			return nil, nil
		}
	}
	platform, err := images.ConfigPlatform(ctx, store, manifest.Config)
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil || platform.Architecture != "" && !platforms.Default().Match(platform) {
		return nil, err
	}
	img := &archived{target: desc}
	img.target.Annotations = nil // they contain the name in the archive
	if images.IsIndexType(desc.MediaType) {
		children, err := images.Children(ctx, store, desc)
		if err != nil {
			return nil, err
		}
		for _, c := range children {
			img.manifests = append(img.manifests, c.Digest)
		}
	}
	return img, nil
}

// nameIn returns the name that an archive gives an image. OCI layouts can contain only a tag, or no
// name.
func nameIn(desc ocispec.Descriptor) string {
	return cmp.Or(desc.Annotations[images.AnnotationImageName], desc.Annotations[ocispec.AnnotationRefName])
}

// addNames gives the archive's only image further names, or its first ones.
func addNames(found []archived, names []string) ([]archived, error) {
	if len(names) == 0 {
		return found, nil
	}
	for _, img := range found {
		if img.target.Digest != found[0].target.Digest {
			return nil, errors.New("only an archive with a single image can be given a name, this one has several")
		}
	}
	for _, name := range names {
		named := found[0]
		named.name, named.given = name, true
		if _, err := named.references(); err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		named.nameless = false
		found = append(found, named)
	}
	return slices.DeleteFunc(found, func(img archived) bool { return img.nameless }), nil
}

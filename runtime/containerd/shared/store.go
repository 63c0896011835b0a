// Package shared gives other nodes the content of this node's images. It implements imageshare.Store.
//
// An image can list content that it does not own: any registry can write the digest of somebody's private layer
// into a manifest. So content only counts as part of an image if its repository has proven to have it, or if an
// administrator has imported the image.
package shared

import (
	"context"
	"crypto/hmac"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skiff/internal/protocol/imageshare"
)

var errNotFound = imageshare.Errorf(http.StatusNotFound, "the node does not have this image or this part of it")

// Images are the names of images.
type Images interface {
	List(ctx context.Context, filters ...string) ([]images.Image, error)
}

// Store is the images in one of containerd's namespaces.
type Store struct {
	Namespace string
	Images    Images
	Content   content.Store
}

// Offer implements imageshare.Store.
func (s Store) Offer(ctx context.Context, r imageshare.Request, access imageshare.AccessFunc) (imageshare.Offer, error) {
	ctx = namespaces.WithNamespace(ctx, s.Namespace)
	platform, err := platforms.Parse(r.Platform)
	if err != nil {
		return imageshare.Offer{}, imageshare.Errorf(http.StatusBadRequest, "platform: %v", err)
	}
	img, err := s.find(ctx, r, access)
	if err != nil {
		return imageshare.Offer{}, err
	}
	return imageshare.Offer{
		Root:     imageshare.Descriptor{MediaType: img.root.MediaType, Digest: img.root.Digest, Size: img.root.Size},
		Complete: img.complete(ctx, platforms.Only(platform)), Updated: img.updated, Access: img.access,
	}, nil
}

// OpenManifest implements imageshare.Store.
func (s Store) OpenManifest(ctx context.Context, r imageshare.Request, access imageshare.AccessFunc) (io.ReadCloser, error) {
	ctx = namespaces.WithNamespace(ctx, s.Namespace)
	img, err := s.find(ctx, r, access)
	if err != nil {
		return nil, err
	}
	if _, found := withDigest(img.manifests(ctx), r.Digest); !found {
		return nil, errNotFound
	}
	return img.open(ctx, r.Digest, r.Offset)
}

// OpenBlob implements imageshare.Store.
func (s Store) OpenBlob(ctx context.Context, r imageshare.Request, access imageshare.AccessFunc) (io.ReadCloser, error) {
	ctx = namespaces.WithNamespace(ctx, s.Namespace)
	img, err := s.find(ctx, r, access)
	if err != nil {
		return nil, err
	}
	for _, desc := range img.manifests(ctx) {
		var manifest ocispec.Manifest
		text, err := content.ReadBlob(ctx, img, desc)
		if err != nil || json.Unmarshal(text, &manifest) != nil {
			continue
		}
		_, listed := withDigest(append(manifest.Layers, manifest.Config), r.Digest)
		if listed && hmac.Equal([]byte(r.Proof), []byte(imageshare.Prove(r.Node, text))) {
			return img.open(ctx, r.Digest, r.Offset)
		}
	}
	return nil, errNotFound
}

// find returns the image with the request's root in its repository, or else the one with its name.
func (s Store) find(ctx context.Context, r imageshare.Request, access imageshare.AccessFunc) (image, error) {
	repository := imageshare.Repository(r.Image)
	if repository == "" {
		return image{}, errNotFound
	}
	list, err := s.Images.List(ctx, fmt.Sprintf("name~=%q", "^"+regexp.QuoteMeta(repository)+"[:@]"))
	if err != nil {
		return image{}, err
	}
	// The filter also matches a registry with a port, if the repository is only a host's name.
	list = slices.DeleteFunc(list, func(i images.Image) bool { return imageshare.Repository(i.Name) != repository })
	root := r.Root
	if root == "" {
		if i := slices.IndexFunc(list, func(i images.Image) bool { return i.Name == r.Image }); i >= 0 {
			return s.load(ctx, repository, list[i], access), nil
		}
		_, pinned, ok := strings.Cut(r.Image, "@")
		if root = digest.Digest(pinned); !ok {
			return image{}, errNotFound
		}
	}
	for _, stored := range list {
		if stored.Target.Digest != root && !images.IsIndexType(stored.Target.MediaType) {
			continue
		}
		img := s.load(ctx, repository, stored, access)
		if desc, found := withDigest(img.manifests(ctx), root); found {
			img.root = desc
			return img, nil
		}
	}
	return image{}, errNotFound
}

func (s Store) load(ctx context.Context, repository string, stored images.Image, access imageshare.AccessFunc) image {
	img := image{store: s.Content, repository: repository, root: stored.Target, updated: stored.UpdatedAt}
	// The ID of an image is the digest of its configuration for this node's platform.
	if config, err := images.Config(ctx, s.Content, stored.Target, platforms.Default()); err == nil {
		img.access = access(repository, config.Digest.String())
	}
	return img
}

func withDigest(list []ocispec.Descriptor, d digest.Digest) (ocispec.Descriptor, bool) {
	i := slices.IndexFunc(list, func(desc ocispec.Descriptor) bool { return desc.Digest == d })
	if i < 0 {
		return ocispec.Descriptor{}, false
	}
	return list[i], true
}

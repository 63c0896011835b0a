package registry

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// containerd does not download content that the node already has. So a registry that only names the digest of
// somebody's private image would get that image for its own name, and pods could use it without the credentials.
// Therefore, a registry must prove that it has the content.

const (
	// labelSources lists the repositories that have had a piece of content, by their hashes.
	labelSources = "skiff.io/sources"
	maxSources   = 32
	// sampleSize is how much of a large piece of content a registry has to send, from a place that it does not know
	// in advance.
	sampleSize = 64 << 10
)

// Filter returns an image handler that only passes on content which the registry has, and which containers can use.
func (s *Source) Filter(store content.Store, next images.HandlerFunc) images.HandlerFunc {
	return func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if err := s.checkPossession(ctx, store, desc); err != nil {
			return nil, err
		}
		if err := checkProcessConfig(ctx, store, desc); err != nil {
			return nil, err
		}
		children, err := next(ctx, desc)
		if err != nil || !images.IsManifestType(desc.MediaType) {
			return children, err
		}
		// containerd does not handle layers that are unpacked already, so the configuration must not be called one.
		if len(children) > 0 && images.IsLayerType(children[0].MediaType) {
			return nil, notAnImageError{children[0].MediaType}
		}
		s.manifests.Store(desc.Digest, slices.Clone(children))
		return children, s.recordProofs(ctx, store, desc, children)
	}
}

// checkPossession returns an error if the node has content that the registry does not have.
func (s *Source) checkPossession(ctx context.Context, store content.Store, desc ocispec.Descriptor) error {
	info, err := store.Info(ctx, desc.Digest)
	if errdefs.IsNotFound(err) {
		return nil // containerd reports it, if it is needed
	}
	if err != nil {
		return err
	}
	// What the registry has proven says nothing about a node that claims to have one of its images.
	proven := Proven(info, s.ref)
	if proven && !s.withoutRegistry() {
		return nil
	}
	if _, fetched := s.fetched.Load(desc.Digest); !fetched {
		if err := s.compare(ctx, store, ocispec.Descriptor{MediaType: desc.MediaType, Digest: desc.Digest, Size: info.Size}); err != nil {
			return fmt.Errorf("the node has %s from another registry, and this one does not prove that it has it as well: %w", desc.Digest, err)
		}
		s.fetched.Store(desc.Digest, true)
	}
	if proven {
		return nil
	}
	sources := append(strings.Split(info.Labels[labelSources], ","), repositoryHash(s.ref))
	label := strings.Trim(strings.Join(sources[max(0, len(sources)-maxSources):], ","), ",")
	_, err = store.Update(ctx, content.Info{Digest: desc.Digest, Labels: map[string]string{labelSources: label}}, "labels."+labelSources)
	return err
}

// Pulled reports whether content has been part of a pull.
func Pulled(info content.Info) bool { return info.Labels[labelSources] != "" }

// Proven reports whether the repository of an image has proven that it has content.
func Proven(info content.Info, image string) bool {
	return slices.Contains(strings.Split(info.Labels[labelSources], ","), repositoryHash(image))
}

// repositoryHash identifies an image's repository, including the port of the registry.
func repositoryHash(name string) string {
	if named, err := reference.ParseNormalizedNamed(name); err == nil {
		name = named.Name()
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(name)))[:32]
}

// compare compares a part of the node's content with what the registry sends.
func (s *Source) compare(ctx context.Context, store content.Store, desc ocispec.Descriptor) error {
	have, err := store.ReaderAt(ctx, desc)
	if err != nil {
		return err
	}
	defer have.Close()
	want := make([]byte, min(desc.Size, sampleSize))
	offset := rand.Int64N(desc.Size - int64(len(want)) + 1)
	if _, err := have.ReadAt(want, offset); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	got, err := s.read(ctx, desc, offset, len(want), true)
	if err != nil && offset > 0 { // not all registries send parts
		got, err = s.read(ctx, desc, offset, len(want), false)
	}
	if err == nil && !bytes.Equal(want, got) {
		err = errors.New("it sent something else")
	}
	return err
}

// read reads a part of what the registry has. Without seek, it also downloads everything before that.
func (s *Source) read(ctx context.Context, desc ocispec.Descriptor, offset int64, size int, seek bool) ([]byte, error) {
	fetcher, err := s.origin(ctx, s.ref)
	if err != nil {
		return nil, err
	}
	r, err := fetcher.Fetch(ctx, desc)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if seeker, ok := r.(io.Seeker); ok && seek {
		_, err = seeker.Seek(offset, io.SeekStart)
	} else {
		_, err = io.CopyN(io.Discard, r, offset)
	}
	if err != nil {
		return nil, err
	}
	part := make([]byte, size)
	_, err = io.ReadFull(r, part)
	return part, err
}

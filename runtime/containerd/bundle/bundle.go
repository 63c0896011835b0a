// Package bundle downloads images from their registries into an archive in the OCI image layout. It needs
// neither a running containerd nor space for a second copy.
//
// Manifests and indexes are copied unchanged, so that pods find the images by their digests as well.
package bundle

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd/registry"
)

// Bundle is a list of images to download.
type Bundle struct {
	// Names are the full names of the images.
	Names      []string
	Registries registry.Files
	// Credentials returns those to try for an image, in which nil stands for none.
	Credentials func(name string) ([]*runtimeapi.AuthConfig, error)
	// Added is called after each image.
	Added func(name string)

	platforms []ocispec.Platform
}

// New checks the names of images and platforms. Without platforms, it uses that of this box.
func New(names, wanted []string) (*Bundle, error) {
	b := &Bundle{}
	for _, name := range names {
		named, err := reference.ParseNormalizedNamed(name)
		if err != nil {
			return nil, fmt.Errorf("the image %q has an invalid name: %w", name, err)
		}
		b.Names = append(b.Names, reference.TagNameOnly(named).String())
	}
	slices.Sort(b.Names)
	if b.Names = slices.Compact(b.Names); len(b.Names) == 0 {
		return nil, errors.New("these files use no images")
	}
	if len(wanted) == 0 {
		b.platforms = []ocispec.Platform{platforms.DefaultSpec()}
	}
	for _, text := range wanted {
		p, err := platforms.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("invalid platform %q, expected one like linux/arm64", text)
		}
		b.platforms = append(b.platforms, p)
	}
	return b, nil
}

// Write writes the archive. It fails if an image is missing for one of the platforms.
func (b *Bundle) Write(ctx context.Context, w io.Writer) error {
	a := &archive{tar: tar.NewWriter(w), written: map[digest.Digest]bool{}}
	index := ocispec.Index{SchemaVersion: 2, MediaType: ocispec.MediaTypeImageIndex}
	for _, name := range b.Names {
		root, err := b.add(ctx, a, name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		root.Annotations = map[string]string{images.AnnotationImageName: name}
		index.Manifests = append(index.Manifests, root)
		b.Added(name)
	}
	return errors.Join(
		a.writeJSON(ocispec.ImageLayoutFile, ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion}),
		a.writeJSON(ocispec.ImageIndexFile, index), a.tar.Close())
}

// add writes an image, and returns the descriptor of its manifest or index.
func (b *Bundle) add(ctx context.Context, a *archive, name string) (ocispec.Descriptor, error) {
	source, root, err := b.resolve(ctx, name)
	if err != nil {
		return root, err
	}
	fetcher, err := source.Fetcher(ctx, source.String())
	for _, p := range b.platforms {
		if err == nil {
			err = (&copier{a, fetcher, p}).copy(ctx, root, 0)
		}
	}
	return root, err
}

func (b *Bundle) resolve(ctx context.Context, name string) (source *registry.Source, root ocispec.Descriptor, err error) {
	named, _ := reference.ParseDockerRef(name) // New has checked it; a digest replaces the tag
	credentials, err := b.Credentials(name)
	for _, auth := range credentials {
		source = b.Registries.Source(named.String(), auth)
		if _, root, err = source.Resolve(ctx); err == nil {
			return source, root, nil
		}
	}
	return nil, root, fmt.Errorf("%w; check the name, the credentials in --docker-config, and /etc/skiff/registries.yaml", err)
}

// archive is a tar file that has each blob once.
type archive struct {
	tar     *tar.Writer
	written map[digest.Digest]bool
}

func (a *archive) writeFile(name string, size int64, content io.Reader) error {
	if err := a.tar.WriteHeader(&tar.Header{Name: name, Mode: 0o444, Size: size}); err != nil {
		return err
	}
	_, err := io.CopyN(a.tar, content, size)
	return err
}

func (a *archive) writeJSON(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return a.writeFile(name, int64(len(text)), bytes.NewReader(text))
}

// writeBlob verifies the content. The digest must be valid.
func (a *archive) writeBlob(d ocispec.Descriptor, content io.Reader) error {
	if a.written[d.Digest] {
		return nil
	}
	verifier := d.Digest.Verifier()
	if err := a.writeFile(path.Join(ocispec.ImageBlobsDir, d.Digest.Algorithm().String(), d.Digest.Encoded()), d.Size, io.TeeReader(content, verifier)); err != nil {
		return fmt.Errorf("copy %s: %w", d.Digest, err)
	}
	if a.written[d.Digest] = verifier.Verified(); !a.written[d.Digest] {
		return fmt.Errorf("the registry or a mirror sent damaged content for %s", d.Digest)
	}
	return nil
}

package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	client "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/platforms"

	"skiff/runtime/containerd/images"
)

// ImportImages imports an image archive, as written by docker save or as an OCI layout,
// uncompressed or compressed with gzip, zstd or bzip2. It unpacks the images. Images without a full name
// are named localhost/imported. names are further names for the archive's only image.
func (d *Daemon) ImportImages(ctx context.Context, r io.Reader, names []string) (images.Imported, error) {
	return d.importImages(ctx, r, "localhost/imported", names, map[string]string{labelManaged: "managed"})
}

// ImportPinned imports the archive at path and excludes its images from garbage collection. Images
// without a full name are named after the file.
func (d *Daemon) ImportPinned(ctx context.Context, path string) (images.Imported, error) {
	f, err := os.Open(path)
	if err != nil {
		return images.Imported{}, err
	}
	defer f.Close()
	found, err := d.importImages(ctx, f, nameFromFile(path), nil, map[string]string{labelManaged: "managed", labelPinned: "pinned"})
	if err != nil {
		return images.Imported{}, fmt.Errorf("import images from %s: %w", path, err)
	}
	return found, nil
}

// HasImages reports whether the node has all images with these names.
func (d *Daemon) HasImages(ctx context.Context, names []string) bool {
	ctx = namespaces.WithNamespace(ctx, namespace)
	for _, name := range names {
		if _, err := d.services.client.ImageService().Get(ctx, name); err != nil {
			return false
		}
	}
	return true
}

// importImages imports the images of an archive for this box's platform. base is the repository of
// images without one.
func (d *Daemon) importImages(ctx context.Context, r io.Reader, base string, names []string, labels map[string]string) (out images.Imported, err error) {
	ctx = namespaces.WithNamespace(ctx, namespace)
	tar, err := decompress(r)
	if err != nil {
		return out, explainTruncated(err)
	}
	defer tar.Close()

	// Hold one lease while importing and unpacking, so that containerd's garbage collector does not
	// remove content in between.
	ctx, done, err := d.services.client.WithLease(ctx)
	if err != nil {
		return out, err
	}
	defer done(context.WithoutCancel(ctx))

	found, err := d.readArchive(ctx, tar, base)
	if err != nil {
		return out, explainTruncated(err)
	}
	if len(found) == 0 {
		return out, errors.New("the archive has no image for this box's platform, " + platforms.DefaultString())
	}
	if found, err = addNames(found, names); err != nil {
		return out, err
	}
	for _, img := range found {
		registered, err := d.registerImage(ctx, img, labels)
		out.Names = append(out.Names, registered...)
		if err != nil {
			return out, fmt.Errorf("image %s: %w", img.name, explainTruncated(err))
		}
	}
	d.saveImageList(ctx)
	out.Warnings = nameWarnings(found)
	return out, nil
}

// registerImage unpacks an image, and gives it its names. It returns them.
func (d *Daemon) registerImage(ctx context.Context, img archived, labels map[string]string) (names []string, err error) {
	unpacked := client.NewImage(d.services.client, img.image())
	if err := unpacked.Unpack(ctx, d.snapshotter); err != nil {
		return nil, fmt.Errorf("unpack: %w", err)
	}
	all, err := img.references()
	if err != nil {
		return nil, err
	}
	for i, name := range all {
		if i > 0 {
			// Once its tag belongs to another image, nothing pins this one any more.
			labels = map[string]string{labelManaged: "managed"}
		}
		if err := d.nameImage(ctx, name, img.target, labels); err != nil {
			return names, err
		}
		names = append(names, name)
	}
	return names, nil
}

func nameFromFile(path string) string {
	name := strings.ToLower(filepath.Base(path))
	for _, ext := range images.ArchiveExtensions {
		name = strings.TrimSuffix(name, ext)
	}
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-' || r == '.' {
			return r
		}
		return '-'
	}, name)
	if name = strings.Trim(name, "-."); name == "" {
		name = "imported"
	}
	return "localhost/" + name
}

// explainTruncated adds to errors caused by a truncated archive that it is truncated.
func explainTruncated(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return fmt.Errorf("archive is truncated: %w", err)
	}
	return err
}

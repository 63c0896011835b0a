package containerd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skiff/internal/files/atomicfile"
)

// dropDamagedImages removes images that cannot be used because their manifest or configuration is damaged. containerd
// never writes a blob that it believes to have, so neither a pull nor an import would repair them.
func (d *Daemon) dropDamagedImages(ctx context.Context) error {
	ctx = namespaces.WithNamespace(ctx, namespace)
	c := d.services.client
	all, err := c.ListImages(ctx)
	damaged := map[string]digest.Digest{}
	for _, img := range all {
		if _, err := img.RootFS(ctx); err == nil {
			continue
		}
		if blob := d.findDamagedBlob(ctx, img.Target()); blob != "" {
			damaged[img.Name()] = blob
		}
	}
	for name, blob := range damaged {
		d.log.Error("removing a damaged image; if it cannot be pulled, run `skiff images import` again", "image", name, "file", d.cfg.blob(blob))
		for _, failed := range []error{atomicfile.Remove(d.cfg.blob(blob)), c.ImageService().Delete(ctx, name), c.ContentStore().Delete(ctx, blob)} {
			if !errdefs.IsNotFound(failed) { // an image has several names
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}

// findDamagedBlob returns a blob of an image, other than a layer, whose file is missing or has another digest, or "".
func (d *Daemon) findDamagedBlob(ctx context.Context, desc ocispec.Descriptor) digest.Digest {
	store := d.services.client.ContentStore()
	if _, err := store.Info(ctx, desc.Digest); err != nil || images.IsLayerType(desc.MediaType) {
		return "" // other platforms were never stored
	}
	f, err := os.Open(d.cfg.blob(desc.Digest))
	if errors.Is(err, fs.ErrNotExist) {
		return desc.Digest
	} else if err != nil {
		return ""
	}
	defer f.Close()
	if actual, err := desc.Digest.Algorithm().FromReader(f); err == nil && actual != desc.Digest {
		return desc.Digest
	}
	children, _ := images.Children(ctx, store, desc) // the blob is as it was written
	for _, child := range children {
		if blob := d.findDamagedBlob(ctx, child); blob != "" {
			return blob
		}
	}
	return ""
}

func (l Layout) blob(d digest.Digest) string {
	return filepath.Join(l.blobs(), d.Algorithm().String(), d.Encoded())
}

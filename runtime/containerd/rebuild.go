package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/rmtree"
	"skiff/runtime/containerd/registry"
	"skiff/runtime/instance"
)

// Everything in containerd's databases can be made again, except for the names of images, and an air-gapped site cannot
// pull those. So the names are also kept in a list. After damage, the databases are rebuilt from it and the images' blobs:
//
//	link list and blobs into salvage ─ stop containers ─ remove all else ─ start containerd ─ unpack ─ remove salvage
//
// If that is interrupted, the next start continues with what is in salvage.

func (l Layout) imageList() string { return filepath.Join(l.Root, "skiff-images.json") }
func (l Layout) salvage() string   { return filepath.Join(l.Root, "skiff-salvage") }

// savedImage is an entry of the list.
type savedImage struct {
	Name   string             `json:"name"`
	Labels map[string]string  `json:"labels,omitempty"`
	Target ocispec.Descriptor `json:"target"`
	// TargetLabels say, among other things, whether it was pulled.
	TargetLabels map[string]string `json:"targetLabels,omitempty"`
}

// saveImageList updates the list.
func (d *Daemon) saveImageList(ctx context.Context) {
	d.saving.Lock()
	defer d.saving.Unlock()
	ctx = namespaces.WithNamespace(ctx, namespace)
	all, err := d.services.client.ImageService().List(ctx)
	var list, old []savedImage
	for _, img := range all {
		if info, err := d.services.client.ContentStore().Info(ctx, img.Target.Digest); err == nil { // or it was just removed
			list = append(list, savedImage{img.Name, img.Labels, img.Target, info.Labels})
		}
	}
	if len(list) > 0 && ctx.Err() == nil && (atomicfile.ReadJSON(d.cfg.imageList(), &old) != nil || !reflect.DeepEqual(old, list)) {
		err = atomicfile.WriteJSON(d.cfg.imageList(), list)
	}
	if err != nil && ctx.Err() == nil {
		d.log.Warn("cannot save the list of images; new ones would not survive damage to containerd's database", "err", err)
	}
}

// discardIfDamaged makes containerd start from nothing if one of its databases is damaged. Containers are stopped, and lose
// their writable layers, as at a reboot. Volumes are not touched.
func (d *Daemon) discardIfDamaged(ctx context.Context) error {
	l := d.cfg.Layout
	damage := l.findDamage(d.snapshotter)
	if damage == nil {
		return l.removeDamagedID()
	}
	d.log.Error("a database of containerd is damaged; rebuilding it from the images' files, and restarting all containers", "err", damage)
	err := l.fillSalvage()
	if err == nil {
		err = l.discard(ctx, d.cfg.Runc)
	}
	if err != nil {
		return fmt.Errorf("%w, and cannot be rebuilt: %w; check the disk, free some space, or move %s away and import the images again", damage, err, l.Root)
	}
	return nil
}

// fillSalvage links what is needed to a place where containerd's garbage collector does not look.
func (l Layout) fillSalvage() error {
	var list []savedImage
	pending := filepath.Join(l.salvage(), "images.json")
	if err := atomicfile.ReadJSON(pending, &list); err != nil {
		return err
	}
	var current []savedImage
	if err := atomicfile.ReadJSON(l.imageList(), &current); err != nil {
		return err
	}
	blobs, err := fs.Glob(os.DirFS(l.blobs()), "*/*")
	if list = append(current, list...); len(list) == 0 && len(blobs) > 0 {
		return fmt.Errorf("%s, with the names of the images, is missing", l.imageList())
	}
	errs := []error{err, os.MkdirAll(l.salvage(), 0o700)}
	for _, name := range blobs {
		errs = append(errs, link(filepath.Join(l.blobs(), name), filepath.Join(l.salvage(), name)))
	}
	return errors.Join(append(errs, atomicfile.WriteJSON(pending, list))...)
}

func link(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if err := os.Link(from, to); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func (l Layout) discard(ctx context.Context, runc string) error {
	dataDir := filepath.Dir(l.Root)
	c := PurgeConfig{Layout: l, Runc: runc, CgroupParent: instance.Of(dataDir).CgroupParent(), Shared: true, Volumes: []string{filepath.Join(dataDir, "pods")}}
	Terminate(ctx, c)
	// The volumes stay mounted, and the pods keep their cgroups.
	if err := Purge(ctx, PurgeConfig{Layout: l, Runc: runc, Keep: []string{l.Root, l.Run, l.SocketDir}}); err != nil {
		return err
	}
	dirs, err := fs.Glob(os.DirFS(l.Root), "io.containerd.*")
	errs := []error{err}
	for _, dir := range dirs {
		errs = append(errs, rmtree.Remove(filepath.Join(l.Root, dir)))
	}
	return errors.Join(errs...)
}

// restoreImages adds the images in salvage. Imported ones that fail stay there for the next start.
func (d *Daemon) restoreImages(ctx context.Context) error {
	var list, failed []savedImage
	pending := filepath.Join(d.cfg.salvage(), "images.json")
	if err := atomicfile.ReadJSON(pending, &list); err != nil {
		return err
	}
	for _, img := range list {
		if d.HasImages(ctx, []string{img.Name}) {
			continue
		}
		if err := d.restoreImage(ctx, img); err != nil {
			d.log.Error("cannot restore an image; pull or import it again", "image", img.Name, "from", d.cfg.salvage(), "err", err)
			// The kubelet forgets who may use a pulled image that is missing, and would later take it for an import.
			if !registry.Pulled(content.Info{Labels: img.TargetLabels}) {
				failed = append(failed, img)
			}
		}
	}
	if len(failed) > 0 {
		return atomicfile.WriteJSON(pending, failed)
	}
	return os.RemoveAll(d.cfg.salvage())
}

func (d *Daemon) restoreImage(ctx context.Context, img savedImage) error {
	ctx, done, err := d.services.client.WithLease(namespaces.WithNamespace(ctx, namespace))
	if err != nil {
		return err
	}
	defer done(context.WithoutCancel(ctx))
	if err := d.restoreBlobs(ctx, d.cfg.salvage(), img.Target); err != nil {
		return err
	}
	if _, err := d.services.client.ContentStore().Update(ctx, content.Info{Digest: img.Target.Digest, Labels: img.TargetLabels}, "labels"); err != nil {
		return err
	}
	if err := client.NewImage(d.services.client, images.Image{Name: img.Name, Target: img.Target}).Unpack(ctx, d.snapshotter); err != nil {
		return err
	}
	return d.nameImage(ctx, img.Name, img.Target, img.Labels)
}

// restoreBlobs adds the content of an image, as far as it is in a directory of blobs.
func (d *Daemon) restoreBlobs(ctx context.Context, dir string, target ocispec.Descriptor) error {
	store := d.services.client.ContentStore()
	add := images.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		return nil, d.restoreBlob(ctx, dir, desc)
	})
	return images.Walk(ctx, images.Handlers(add, images.SetChildrenLabels(store, images.ChildrenHandler(store))), target)
}

func (d *Daemon) restoreBlob(ctx context.Context, dir string, desc ocispec.Descriptor) error {
	if desc.Digest.Validate() != nil { // it comes from a registry, and becomes a path
		return images.ErrSkipDesc
	}
	name := filepath.Join(desc.Digest.Algorithm().String(), desc.Digest.Encoded())
	f, err := os.Open(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return images.ErrSkipDesc // of another platform, or else Unpack fails
	}
	if err != nil {
		return err
	}
	defer f.Close()
	_ = link(f.Name(), filepath.Join(d.cfg.blobs(), name)) // it only saves a copy
	return content.WriteBlob(ctx, d.services.client.ContentStore(), "restore-"+desc.Digest.String(), f, desc)
}

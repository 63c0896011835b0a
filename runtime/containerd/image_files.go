package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	_ "unsafe" // for go:linkname

	client "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/image-spec/identity"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/podfile"
)

// containerd opens files of an image before it checks their types: /etc/passwd and /etc/group with their parents
// in each layer, and the subPath of an image volume. A named pipe would block it for good, and a device may act when
// it is opened. This file makes it use package podfile instead.

// containerd reads the user database through its package internal/fsview, which has a hook, but cannot be
// imported. The types mirror those of that package. TestUserDatabase fails if they no longer do.
type (
	imageView interface {
		fs.FS
		Close() error
	}
	viewHandler struct {
		handleMount func(mount.Mount) (imageView, error)
		_           func(fs.File, string) (string, bool)
		_           func(fs.FileInfo) bool
	}
)

//go:linkname registerViewHandler github.com/containerd/containerd/v2/internal/fsview.Register
func registerViewHandler(viewHandler)

//go:linkname mergeLayers github.com/containerd/containerd/v2/internal/fsview.NewOverlayFS
func mergeLayers([]fs.FS) (fs.FS, error)

// registerImageView makes containerd read images through viewOf.
var registerImageView = sync.OnceFunc(func() { registerViewHandler(viewHandler{handleMount: viewOf}) })

// viewOf returns the files of a snapshotter's mount, without mounting it.
func viewOf(m mount.Mount) (imageView, error) {
	if m.Type == "bind" || m.Type == "rbind" {
		return view{layer(m.Source)}, nil
	}
	if m.Type != "overlay" {
		return nil, fmt.Errorf("cannot read an image from a mount of type %s", m.Type)
	}
	var layers []fs.FS // from the top
	for _, option := range []string{"upperdir=", "lowerdir="} {
		if i := slices.IndexFunc(m.Options, func(o string) bool { return strings.HasPrefix(o, option) }); i >= 0 {
			for dir := range strings.SplitSeq(m.Options[i][len(option):], ":") {
				layers = append(layers, layer(dir))
			}
		}
	}
	merged, err := mergeLayers(layers)
	if err != nil {
		return nil, err
	}
	return view{merged.(fs.ReadLinkFS)}, nil
}

// view is an imageView that holds no resources.
type view struct{ fs.ReadLinkFS }

// Close implements imageView.
func (view) Close() error { return nil }

// layer is the directory with a layer's files.
type layer string

// Open implements fs.FS for regular files and directories.
func (l layer) Open(name string) (fs.File, error) {
	f, err := podfile.OpenBelow(string(l), name)
	if errors.Is(err, podfile.ErrIrregular) {
		// A *fs.PathError would be taken for a file that this layer lacks.
		return nil, fmt.Errorf("/%s in the image is %w", name, podfile.ErrIrregular)
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Lstat implements fs.ReadLinkFS.
func (l layer) Lstat(name string) (fs.FileInfo, error) { return inLayer(l, name, (*os.Root).Lstat) }

// ReadLink implements fs.ReadLinkFS.
func (l layer) ReadLink(name string) (string, error) { return inLayer(l, name, (*os.Root).Readlink) }

func inLayer[T any](l layer, name string, do func(*os.Root, string) (T, error)) (result T, err error) {
	root, err := os.OpenRoot(string(l))
	if err != nil {
		return result, err
	}
	defer root.Close()
	return do(root, name)
}

// checkImageSubPaths returns an error unless the subPath of each image volume is a directory. Images do not change, so
// it still is one when containerd opens it.
func (d *Daemon) checkImageSubPaths(ctx context.Context, mounts []*runtimeapi.Mount) error {
	for _, m := range mounts {
		if m.GetImage() == nil || m.ImageSubPath == "" {
			continue
		}
		err := d.withImage(ctx, m.Image.Image, func(dir string) error {
			info, err := inLayer(layer(dir), m.ImageSubPath, (*os.Root).Stat)
			if err == nil && !info.IsDir() {
				err = fmt.Errorf("only directory subpath is supported, subpath: %q", m.ImageSubPath)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("failed to mount image volume: failed to ensure image subpath %q: %w", m.ImageSubPath, err)
		}
	}
	return nil
}

// withImage calls a function with a directory in which an image is mounted.
func (d *Daemon) withImage(ctx context.Context, name string, do func(dir string) error) error {
	c := d.services.client
	ctx, release, err := c.WithLease(ctx)
	if err != nil {
		return err
	}
	defer release(context.WithoutCancel(ctx)) //nolint:errcheck // it expires
	record, err := c.ImageService().Get(ctx, name)
	if err != nil {
		return err
	}
	image := client.NewImage(c, record)
	if err := image.Unpack(ctx, d.snapshotter); err != nil && !errdefs.IsAlreadyExists(err) {
		return err
	}
	layers, err := image.RootFS(ctx)
	if err != nil {
		return err
	}
	// The snapshot is collected with the lease.
	mounts, err := c.SnapshotService(d.snapshotter).View(ctx, "subpath-"+rand.Text(), identity.ChainID(layers).String())
	if err != nil {
		return err
	}
	return mount.WithReadonlyTempMount(ctx, mounts, do)
}

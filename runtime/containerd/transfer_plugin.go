package containerd

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/transfer"
	transferimage "github.com/containerd/containerd/v2/core/transfer/image"
	ociregistry "github.com/containerd/containerd/v2/core/transfer/registry"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"github.com/containerd/plugin"
	pluginregistry "github.com/containerd/plugin/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
	"skiff/runtime/containerd/registry"
)

// IDs of plugins for transfers. containerd expects only one, so its own is disabled.
const (
	transferContainerd = "local"
	transferSkiff      = "skiff"
)

func transferURI(id string) string { return string(plugins.TransferPlugin) + "." + id }

// puller is containerd's transfer service, except that it finds registries with the files of package
// registry. containerd's can neither rewrite names nor read credentials.
type puller struct {
	transfer.Transferrer
	hosts   hostServices
	files   registry.Files
	content func() content.Store
	// checkFree returns an error if a pull must not continue.
	checkFree func() error
}

// registerTransferPlugin registers a plugin that wraps containerd's.
func registerTransferPlugin(files registry.Files, checkFree func() error) error {
	for _, r := range pluginregistry.Graph(nil) {
		if r.Type != plugins.TransferPlugin || r.ID != transferContainerd {
			continue
		}
		create := r.InitFn
		r.ID = transferSkiff
		r.InitFn = func(ic *plugin.InitContext) (any, error) {
			service, err := create(ic)
			if err != nil {
				return nil, err
			}
			again := func() (transfer.Transferrer, error) {
				service, err := create(ic)
				if err != nil {
					return nil, err
				}
				return service.(transfer.Transferrer), nil
			}
			db, err := ic.GetSingle(plugins.MetadataPlugin)
			if err != nil {
				return nil, err
			}
			return &puller{service.(transfer.Transferrer), hostServices{create: again}, files, db.(*metadata.DB).ContentStore, checkFree}, nil
		}
		pluginregistry.Register(&r)
		return nil
	}
	return fmt.Errorf("containerd has no plugin %s.%s", plugins.TransferPlugin, transferContainerd)
}

// Transfer implements transfer.Transferrer.
func (p *puller) Transfer(ctx context.Context, source, destination any, opts ...transfer.Opt) error {
	remote, ok := source.(*ociregistry.OCIRegistry)
	if !ok {
		return p.Transferrer.Transfer(ctx, source, destination, opts...)
	}
	auth, _ := ctx.Value(pullAuthKey{}).(*runtimeapi.AuthConfig)
	from := p.files.Source(remote.Image(), auth)
	from.Check = p.checkFree
	from.Share(imageshare.FromContext(ctx), p.content())
	if store, ok := destination.(*transferimage.Store); ok {
		destination = checkedImages{store, from, p.content()}
	}
	service, release, err := p.hosts.get(remote.Image())
	if err != nil {
		return err
	}
	defer release()
	ctx = withOwnDownloads(ctx, remote.Image())
	for {
		err := service.Transfer(ctx, from, destination, opts...)
		if err == nil || ctx.Err() != nil {
			return registry.Explain(err)
		}
		if again, abortErr := p.prepareRetry(ctx, from, err); !again {
			return registry.Explain(errors.Join(err, abortErr))
		}
	}
}

// prepareRetry reports whether a pull that has failed can succeed without the nodes or mirrors that it has used.
func (p *puller) prepareRetry(ctx context.Context, from *registry.Source, failure error) (bool, error) {
	logger := log.G(ctx).WithError(failure).WithField("image", from.String())
	damaged := damagedContent(failure)
	if damaged != "" {
		// containerd would continue with what it has received, unless its garbage collector was faster.
		if err := p.content().Abort(ctx, damaged); err != nil && !errdefs.IsNotFound(err) {
			return false, err
		}
	}
	if from.Retry(digestIn(damaged)) {
		logger.Warn("cannot get an image from another node, trying other sources")
		return true, nil
	}
	if damaged == "" || !from.WithoutMirrors() {
		return false, nil
	}
	logger.Warn("a mirror sent damaged content, pulling from the registry itself")
	return true, nil
}

// checkedImages are the images on the node. They only accept what the registry has itself.
type checkedImages struct {
	*imageStore
	from    *registry.Source
	content content.Store
}

// imageStore has another name because the interface of destinations has a method Store.
type imageStore = transferimage.Store

// ImageFilter implements transfer.ImageFilterer.
func (c checkedImages) ImageFilter(h images.HandlerFunc, store content.Store) images.HandlerFunc {
	return c.from.Filter(store, c.imageStore.ImageFilter(h, store))
}

// Store implements transfer.ImageStorer.
func (c checkedImages) Store(ctx context.Context, desc ocispec.Descriptor, store images.Store) ([]images.Image, error) {
	if err := c.from.CheckLayers(ctx, c.content, desc); err != nil {
		return nil, err
	}
	return c.imageStore.Store(ctx, desc, store)
}

// pullAuthKey is the key of a pull's credentials in its context. CRI does not pass them on in a form
// that puller could use.
type pullAuthKey struct{}

func withPullAuth(ctx context.Context, auth *runtimeapi.AuthConfig) context.Context {
	return context.WithValue(ctx, pullAuthKey{}, auth)
}

package node

import (
	"context"
	"errors"
	"io"

	"skiff/agent/kubelet"
	"skiff/internal/host/hostnet"
	"skiff/runtime/containerd"
	"skiff/runtime/containerd/images"
)

// importer records in the kubelet which images the administrator has put on the node, so that every
// pod may use them, even if another pod has pulled them with credentials. It asks the kubelet which
// images the node's pods need.
type importer struct {
	*containerd.Daemon
	agent *kubelet.Kubelet
}

// ImportImages implements images.Service.
func (i importer) ImportImages(ctx context.Context, r io.Reader, names []string) (images.Imported, error) {
	found, err := i.Daemon.ImportImages(ctx, r, names)
	return found, errors.Join(err, i.agent.ImagesImported(ctx, found.Names))
}

// ImportPinned implements images.Importer.
func (i importer) ImportPinned(ctx context.Context, path string) (images.Imported, error) {
	found, err := i.Daemon.ImportPinned(ctx, path)
	return found, errors.Join(err, i.agent.ImagesImported(ctx, found.Names))
}

// PullImage implements images.Service.
func (i importer) PullImage(ctx context.Context, r images.PullRequest) ([]string, error) {
	credentials, err := kubelet.PullCredentials(r.Name, r.DockerConfig)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, auth := range credentials {
		names, err := i.Daemon.PullImage(ctx, r.Name, r.Platforms, auth)
		if err == nil {
			return names, i.agent.ImagesImported(ctx, names)
		}
		errs = append(errs, hostnet.ExplainPull(err))
	}
	return nil, errors.Join(errs...)
}

// RemoveImages implements images.Service.
func (i importer) RemoveImages(ctx context.Context, r images.RemoveRequest) (images.Removed, error) {
	pods, err := i.agent.PodImages()
	if err != nil {
		return images.Removed{}, err
	}
	return i.Daemon.RemoveImages(ctx, r, pods)
}

// Imported implements datamover.Images.
func (i importer) Imported(ctx context.Context) (map[string]string, error) {
	return i.agent.ImportedImages(ctx)
}

// Export implements datamover.Images.
func (i importer) Export(ctx context.Context, w io.Writer, names []string) error {
	return i.ExportImages(ctx, w, images.ExportRequest{Names: names})
}

// Import implements datamover.Images.
func (i importer) Import(ctx context.Context, r io.Reader) error {
	_, err := i.ImportImages(ctx, r, nil)
	return err
}

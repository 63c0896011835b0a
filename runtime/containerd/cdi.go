package containerd

import (
	"context"
	"fmt"
	"os"

	client "github.com/containerd/containerd/v2/client"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// locateCDIFiles applies Config.HostPath to a container that has CDI devices and has not been started. containerd reads
// their descriptions itself, so the caller of CRI cannot translate the paths in them.
func (d *Daemon) locateCDIFiles(ctx context.Context, id string) error {
	container, err := d.services.client.LoadContainer(ctx, id)
	if err != nil {
		return err
	}
	spec, err := container.Spec(ctx)
	if err != nil || !locateFiles(spec, d.cfg.HostPath) {
		return err
	}
	if err := container.Update(ctx, client.UpdateContainerOpts(client.WithSpec(spec))); err != nil {
		return fmt.Errorf("translate the paths of CDI devices: %w", err)
	}
	return nil
}

// locateFiles translates the paths of mounts and hooks, and reports whether any has changed. A path stays if there is
// nothing at its translation.
func locateFiles(spec *specs.Spec, translate func(string) string) (changed bool) {
	locate := func(path *string) {
		if found := translate(*path); found != *path {
			if _, err := os.Lstat(found); err == nil {
				*path, changed = found, true
			}
		}
	}
	for i := range spec.Mounts {
		locate(&spec.Mounts[i].Source)
	}
	if h := spec.Hooks; h != nil {
		for _, hooks := range [][]specs.Hook{h.CreateRuntime, h.CreateContainer, h.Poststart, h.Poststop} {
			for i := range hooks {
				locate(&hooks[i].Path)
			}
		}
	}
	return changed
}

package containerd

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/distribution/reference"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
	"skiff/runtime/containerd/images"
)

// removal is an image with the names to remove.
type removal struct {
	image *runtimeapi.Image
	names []string
	// whole is true if the image has no other names, so that its content is removed.
	whole bool
}

// RemoveImages removes images that no container uses. Removing one of several tags only removes this
// name. pods maps the images that the node's pods need to the names of these pods.
func (d *Daemon) RemoveImages(ctx context.Context, r images.RemoveRequest, pods map[string]string) (out images.Removed, err error) {
	users, err := d.imageUsers(ctx, pods)
	if err != nil {
		return out, err
	}
	var selected []removal
	if len(r.Names) == 0 {
		selected, err = d.unusedImages(ctx, users)
	} else {
		selected, err = d.namedImages(ctx, r, users)
	}
	if err != nil {
		return out, err
	}
	before, err := d.imageDiskUsage(ctx)
	if err != nil {
		return out, err
	}
	for _, s := range selected {
		if r.DryRun {
			if s.whole {
				out.Freed += int64(s.image.Size)
			}
		} else if err := d.remove(ctx, s); err != nil {
			return out, fmt.Errorf("remove image %s: %w", s.names[0], err)
		}
		out.Names = append(out.Names, s.names...)
	}
	if r.DryRun {
		return out, nil
	}
	after, err := d.imageDiskUsage(ctx)
	out.Freed = max(0, before-after)
	return out, err
}

// imageUsers maps the IDs of used images to the name of a pod.
func (d *Daemon) imageUsers(ctx context.Context, pods map[string]string) (map[string]string, error) {
	users := map[string]string{}
	use := func(name, pod string) error {
		resp, err := d.Images().ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: name}})
		if err == nil && resp.Image != nil {
			users[resp.Image.Id] = pod
		}
		return err
	}
	for name, pod := range pods {
		if err := use(name, pod); err != nil {
			return nil, err
		}
	}
	resp, err := d.Runtime().ListContainers(ctx, &runtimeapi.ListContainersRequest{})
	if err != nil {
		return nil, err
	}
	for _, c := range resp.Containers {
		pod := c.Labels["io.kubernetes.pod.namespace"] + "/" + c.Labels["io.kubernetes.pod.name"]
		users[c.ImageId] = pod
		status, err := d.Runtime().ContainerStatus(ctx, &runtimeapi.ContainerStatusRequest{ContainerId: c.Id})
		if err != nil {
			continue // removed in the meantime
		}
		for _, m := range status.Status.Mounts {
			if m.Image != nil {
				if err := use(m.Image.Image, pod); err != nil {
					return nil, err
				}
			}
		}
	}
	return users, nil
}

// unusedImages returns the images that nothing uses and nothing pins.
func (d *Daemon) unusedImages(ctx context.Context, users map[string]string) ([]removal, error) {
	resp, err := d.Images().ListImages(ctx, &runtimeapi.ListImagesRequest{})
	if err != nil {
		return nil, err
	}
	var out []removal
	for _, img := range resp.Images {
		if users[img.Id] == "" && !img.Pinned {
			out = append(out, removal{img, namesOf(img), true})
		}
	}
	slices.SortFunc(out, func(a, b removal) int { return slices.Compare(a.names, b.names) })
	return out, nil
}

// namesOf returns the names that `skiff images list` shows for an image, or else its ID.
func namesOf(img *runtimeapi.Image) []string {
	switch {
	case len(img.RepoTags) > 0:
		return img.RepoTags
	case len(img.RepoDigests) > 0:
		return img.RepoDigests
	}
	return []string{img.Id}
}

// namedImages returns what the names in a request refer to.
func (d *Daemon) namedImages(ctx context.Context, r images.RemoveRequest, users map[string]string) ([]removal, error) {
	var out []removal
	for _, name := range r.Names {
		img, err := d.findImage(ctx, name)
		if err != nil {
			return nil, err
		}
		if pod := users[img.Id]; pod != "" && !r.Force {
			return nil, fmt.Errorf("image %s is used by the pod %s; remove it anyway with --force", name, pod)
		}
		if slices.Contains(img.RepoTags, d.cfg.Pause.Name) {
			return nil, fmt.Errorf("image %s cannot be removed: each pod needs it", name)
		}
		out = append(out, removalOf(img, name, r.Names))
	}
	return out, nil
}

// removalOf returns what to remove for a name. all are the names that are removed together.
func removalOf(img *runtimeapi.Image, name string, all []string) removal {
	named, err := reference.ParseDockerRef(name)
	if err != nil || !slices.Contains(img.RepoTags, named.String()) {
		return removal{img, namesOf(img), true}
	}
	others := slices.DeleteFunc(slices.Clone(img.RepoTags), func(tag string) bool {
		return slices.ContainsFunc(all, func(n string) bool {
			other, err := reference.ParseDockerRef(n)
			return err == nil && other.String() == tag
		})
	})
	names := []string{named.String()}
	if !slices.ContainsFunc(others, func(tag string) bool { return imageshare.Repository(tag) == named.Name() }) {
		for _, dgst := range img.RepoDigests {
			if imageshare.Repository(dgst) == named.Name() {
				names = append(names, dgst)
			}
		}
	}
	return removal{img, names, len(others) == 0}
}

func (d *Daemon) remove(ctx context.Context, r removal) error {
	if r.whole {
		_, err := d.Images().RemoveImage(ctx, &runtimeapi.RemoveImageRequest{Image: &runtimeapi.ImageSpec{Image: r.image.Id}})
		return err
	}
	ctx = namespaces.WithNamespace(ctx, namespace)
	for _, name := range r.names {
		if err := d.services.client.ImageService().Delete(ctx, name); err != nil {
			return err
		}
		if err := d.services.images.UpdateImage(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// imageDiskUsage returns the disk space that all images use, in bytes: their compressed content and
// their files.
func (d *Daemon) imageDiskUsage(ctx context.Context) (total int64, err error) {
	ctx = namespaces.WithNamespace(ctx, namespace)
	err = d.services.client.ContentStore().Walk(ctx, func(i content.Info) error {
		total += i.Size
		return nil
	})
	if err != nil {
		return 0, err
	}
	files := d.services.client.SnapshotService(d.snapshotter)
	var layers []string
	err = files.Walk(ctx, func(_ context.Context, i snapshots.Info) error {
		if i.Kind == snapshots.KindCommitted {
			layers = append(layers, i.Name)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	for _, name := range layers {
		usage, err := files.Usage(ctx, name)
		if err != nil {
			return 0, err
		}
		total += usage.Size
	}
	return total, nil
}

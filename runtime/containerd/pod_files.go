package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	apievents "github.com/containerd/containerd/api/events"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/pkg/identifiers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/rmtree"
)

// CRI's directory is in /run, see statuses.go. What containers can write to must not fill that, so two links lead to the disk:
//
//	sandboxes               resolv.conf, hostname and hosts
//	containers/ID/volumes   the directories that the image declares as VOLUME

// linkSandboxes makes the first link.
func (l Layout) linkSandboxes() error {
	link := l.criSandboxes()
	if target, _ := os.Readlink(link); target != l.SandboxDir("") { // otherwise /run may as well be full
		if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o700), atomicfile.Remove(link), os.Symlink(l.SandboxDir(""), link)); err != nil {
			return err
		}
	}
	return os.MkdirAll(l.SandboxDir(""), 0o755)
}

// volumeLinker is an events.Publisher that makes the second link when a container's writable layer has been prepared. That
// is after CRI has made the directories, and before it fills them.
type volumeLinker struct {
	events.Publisher
	layout Layout
}

// Publish implements events.Publisher.
func (v volumeLinker) Publish(ctx context.Context, topic string, event events.Event) error {
	of, _ := namespaces.Namespace(ctx)
	if e, ok := event.(*apievents.SnapshotPrepare); ok && of == namespace && identifiers.Validate(e.Key) == nil {
		if err := v.layout.linkVolumes(e.Key); err != nil {
			return fmt.Errorf("create the directories for the VOLUMEs of the image: %w", err)
		}
	}
	return v.Publisher.Publish(ctx, topic, event)
}

// linkVolumes replaces the empty VOLUMEs of a new container by a link to the same on disk.
func (l Layout) linkVolumes(id string) error {
	link, target := filepath.Join(l.criContainers(), id, volumesDir), filepath.Join(l.containersOnDisk(), id, volumesDir)
	volumes, err := os.ReadDir(link)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, v := range volumes {
		err = errors.Join(err, os.MkdirAll(filepath.Join(target, v.Name()), 0o755), os.Remove(filepath.Join(link, v.Name())))
	}
	return errors.Join(err, os.Remove(link), os.Symlink(target, link))
}

// removeOrphanedVolumes removes the VOLUMEs of containers that have been removed.
func (d *Daemon) removeOrphanedVolumes(ctx context.Context) {
	d.removingVolumes.Lock()
	defer d.removingVolumes.Unlock()
	dirs, _ := os.ReadDir(d.cfg.containersOnDisk()) // there may never have been any
	for _, dir := range dirs {
		// A container has its directory before it has a record.
		if _, err := os.Lstat(filepath.Join(d.cfg.criContainers(), dir.Name())); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if _, err := d.services.client.ContainerService().Get(namespaces.WithNamespace(ctx, namespace), dir.Name()); !errdefs.IsNotFound(err) {
			continue
		}
		if err := rmtree.Remove(filepath.Join(d.cfg.containersOnDisk(), dir.Name())); err != nil {
			d.log.Warn("cannot remove the files of a container", "container", dir.Name(), "err", err)
		}
	}
}

// Directories cost the disk nothing if they are gone before the file system's next commit, within five seconds. So these
// functions remove early what nothing can use any more. They ignore errors, because the removal of the pod tries again.

// removeUnusedLayer removes the writable layer of a sandbox that has no process.
func (d *Daemon) removeUnusedLayer(ctx context.Context, id string) {
	task, _ := d.services.client.TaskService().Get(ctx, &tasksapi.GetRequest{ContainerID: id})
	if p := task.GetProcess(); p.GetStatus() == tasktypes.Status_RUNNING && p.GetPid() == 0 {
		_ = d.services.client.SnapshotService(d.snapshotter).Remove(ctx, id)
	}
}

// removeStoppedFiles removes the files of a sandbox that was stopped, and the writable layers of its containers. CRI never
// starts them again. Their statuses, logs and VOLUMEs stay.
func (d *Daemon) removeStoppedFiles(ctx context.Context, id string) {
	if _, err := d.sandbox(ctx, id); err != nil {
		return // it is not a whole ID
	}
	_ = rmtree.Remove(d.cfg.SandboxDir(id))
	list, _ := d.services.cri.ListContainers(ctx, &runtimeapi.ListContainersRequest{Filter: &runtimeapi.ContainerFilter{
		PodSandboxId: id, State: &runtimeapi.ContainerStateValue{State: runtimeapi.ContainerState_CONTAINER_EXITED},
	}})
	for _, c := range list.GetContainers() {
		_ = d.services.client.SnapshotService(d.snapshotter).Remove(ctx, c.Id)
	}
}

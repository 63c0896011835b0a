package pod

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/diskusage"
)

// DiskUsage is the disk space that a pod's files occupy, and their number.
type DiskUsage struct {
	// Volumes has the emptyDir volumes on disk, by name.
	Volumes map[string]diskusage.Usage
	// Layers and Logs have what only one container writes, by the names of the containers: changes to their
	// root file system, and their logs and termination messages.
	Layers, Logs map[string]diskusage.Usage
	// Shared has the files that all containers can write: hosts, resolv.conf and hostname.
	Shared diskusage.Usage

	// The rest is not ephemeral storage, and not part of Total.

	// Deleted has the files in other volumes that are deleted but still in use, by the path of the volume in its file system.
	Deleted map[string]diskusage.Usage
	// Passed has the files of other pods that this one can write, because it got their descriptors.
	Passed diskusage.Usage
}

// Total returns the usage of all ephemeral storage.
func (u DiskUsage) Total() diskusage.Usage {
	sum := u.Shared
	for _, files := range []map[string]diskusage.Usage{u.Volumes, u.Layers, u.Logs} {
		for _, one := range files {
			sum.Bytes += one.Bytes
			sum.Inodes += one.Inodes
		}
	}
	return sum
}

// container returns the space that a container's own files occupy, in bytes.
func (u DiskUsage) container(name string) int64 { return u.Layers[name].Bytes + u.Logs[name].Bytes }

func add(files map[string]diskusage.Usage, name string, more diskusage.Usage) {
	sum := files[name]
	files[name] = diskusage.Usage{Bytes: sum.Bytes + more.Bytes, Inodes: sum.Inodes + more.Inodes}
}

// DiskUsage measures the disk usage of a pod, for which it reads the metadata of all its files. With an error, it is incomplete.
func (m *Manager) DiskUsage(ctx context.Context, pod *corev1.Pod) (DiskUsage, error) {
	sandbox := ""
	if s := m.snapshotOf(pod.UID); s != nil {
		sandbox = s.sandbox
	}
	return m.measureDisk(ctx, pod, sandbox)
}

// measureDisk measures a pod's disk usage. sandbox is "" if the pod has none.
func (m *Manager) measureDisk(ctx context.Context, pod *corev1.Pod, sandbox string) (DiskUsage, error) {
	u, err := m.Files(ctx, pod, sandbox)
	if sandbox == "" {
		return u, err
	}
	stats, statsErr := m.cfg.Runtime.ListContainerStats(ctx, &runtimeapi.ListContainerStatsRequest{Filter: &runtimeapi.ContainerStatsFilter{PodSandboxId: sandbox}})
	for _, s := range stats.GetStats() {
		layer := s.GetWritableLayer()
		add(u.Layers, s.GetAttributes().GetMetadata().GetName(), diskusage.Usage{Bytes: int64(layer.GetUsedBytes().GetValue()), Inodes: int64(layer.GetInodesUsed().GetValue())})
	}
	return u, errors.Join(err, statsErr)
}

// Files measures a pod's disk usage without the layers of its containers, which the runtime measures.
func (m *Manager) Files(ctx context.Context, pod *corev1.Pod, sandbox string) (DiskUsage, error) {
	u := DiskUsage{Volumes: map[string]diskusage.Usage{}, Layers: map[string]diskusage.Usage{}, Logs: map[string]diskusage.Usage{}, Deleted: map[string]diskusage.Usage{}}
	var errs []error
	size := func(path string) diskusage.Usage {
		usage, err := diskusage.Of(ctx, path)
		errs = append(errs, err)
		return usage
	}
	dir := m.cfg.Node.PodDir(pod.UID)
	for _, parent := range []string{m.cfg.Node.PodLogDir(pod), filepath.Join(dir, "containers")} {
		for _, name := range containerNames(pod) {
			add(u.Logs, name, size(filepath.Join(parent, name)))
		}
	}
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.EmptyDir == nil || v.EmptyDir.Medium != corev1.StorageMediumDefault {
			continue
		}
		mounted, err := m.cfg.Volumes.Volume(pod, v.Name)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		u.Volumes[v.Name] = size(mounted.Path)
	}
	u.Shared = size(filepath.Join(dir, "etc-hosts"))
	if m.cfg.SandboxDir != nil && sandbox != "" {
		files := size(m.cfg.SandboxDir(sandbox))
		u.Shared.Bytes += files.Bytes
		u.Shared.Inodes += files.Inodes
	}
	m.addDeletedFiles(ctx, pod, &u)
	return u, errors.Join(errs...)
}

func containerNames(pod *corev1.Pod) []string {
	var names []string
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		names = append(names, c.Name)
	}
	for i := range pod.Spec.EphemeralContainers {
		names = append(names, pod.Spec.EphemeralContainers[i].Name)
	}
	return names
}

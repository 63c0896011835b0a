package kubelet

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/eviction"
	"skiff/agent/kubelet/image"
	"skiff/agent/kubelet/localvolume"
	"skiff/agent/kubelet/stats"
	"skiff/internal/files/diskusage"
)

// makeEviction creates the components that free resources when they run out.
func (k *Kubelet) makeEviction() {
	opts := k.cfg.Options
	warn := func(reason, message string) { k.events.node(corev1.EventTypeWarning, reason, message) }
	k.imageCollector = k.imageManager.NewCollector(
		image.Collection{
			Start: opts.ImageGCHigh.Of, Stop: opts.ImageGCLow.Of, MinimumAge: opts.ImageMinimumGCAge, MaximumAge: opts.ImageMaximumGCAge,
		},
		image.CollectorDeps{Names: k.neededImages, IDs: k.pods.ImageIDs, Space: k.imageSpace, Event: warn},
	)
	machine := &eviction.Machine{Dir: k.cfg.DataDir, RuntimeDirs: k.runtimeDirs, Pods: k.podMemory}
	if opts.Eviction.Uses(eviction.PIDAvailable) {
		machine.MaxPIDs = stats.MaxThreads
	}
	k.eviction = eviction.New(opts.Eviction, eviction.Deps{
		Pods: k.pods, Volumes: localVolumes{k}, Images: k.imageCollector, Node: machine, Changed: k.nodeStatus.syncSoon, Event: warn, Log: k.log,
		Checked: func() {
			k.api.recordUsage()
			k.lowerMemoryLimit()
		},
	})
	k.nodeStatus.pressure = k.eviction.Conditions
}

// localVolumes implements eviction.Volumes.
type localVolumes struct{ k *Kubelet }

func (l localVolumes) Measure(ctx context.Context) []localvolume.Usage {
	return l.k.localVolumes.Measure(ctx, func(dir string) bool { return diskusage.SameDisk(l.k.cfg.DataDir, dir) })
}

func (l localVolumes) Users(path string) []types.UID { return l.k.volumes.Users(path) }
func (l localVolumes) Hold(v localvolume.Usage)      { l.k.localVolumes.Hold(v) }

// runtimeDirs returns directories on the file systems with the images and the containers' writable layers.
func (k *Kubelet) runtimeDirs(ctx context.Context) (images, containers string, err error) {
	resp, err := k.deps.Images.ImageFsInfo(ctx, &runtimeapi.ImageFsInfoRequest{})
	if err != nil {
		return "", "", err
	}
	if len(resp.ImageFilesystems) == 0 {
		return "", "", errors.New("the runtime does not report its image file system")
	}
	images = resp.ImageFilesystems[0].GetFsId().GetMountpoint()
	if len(resp.ContainerFilesystems) == 0 {
		return images, images, nil
	}
	return images, resp.ContainerFilesystems[0].GetFsId().GetMountpoint(), nil
}

// imageSpace returns the free space and the size of the images' file system in bytes.
func (k *Kubelet) imageSpace(ctx context.Context) (free, capacity int64, err error) {
	dir, _, err := k.runtimeDirs(ctx)
	if err != nil {
		return 0, 0, err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	return int64(st.Bavail) * int64(st.Bsize), int64(st.Blocks) * int64(st.Bsize), nil
}

// podMemory returns the memory that all pods together use, and the limit of their cgroup. There is none if all memory is
// reserved, or if that is not enforced. Caches do not count: they grow up to the limit, and yield to anything else.
func (k *Kubelet) podMemory() (used, limit int64, ok bool) {
	limit = k.resources.cgroup().Memory
	if k.cgroups == nil || limit <= 0 || k.resources.unenforced {
		return 0, 0, false
	}
	if !k.cgroups.LimitsMemory() { // then they may have what the box has left, except for some cache
		m, err := stats.ReadMemory()
		return limit - int64(m.Obtainable) + min(int64(m.Total)/8, codeMemory), limit, err == nil
	}
	read := k.cgroups.Reader()
	defer read.Close()
	usage, err := read.Basic(k.cgroups.QOSPaths()[0])
	if err != nil {
		return 0, 0, false
	}
	return int64(usage.Memory.Unreclaimable()), limit, true
}

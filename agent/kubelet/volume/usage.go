package volume

import (
	"cmp"
	"context"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	statsapi "k8s.io/kubelet/pkg/apis/stats/v1alpha1"
)

// usageTimeout limits how long one volume may take, because a file server may not answer.
const usageTimeout = time.Second

// Usage returns the disk usage of the pods' persistent volumes, by pod. Of a block device, only the capacity is known.
// Volumes that do not answer are omitted.
func (m *Manager) Usage(ctx context.Context) map[types.UID][]statsapi.VolumeStats {
	out := map[types.UID][]statsapi.VolumeStats{}
	for _, v := range m.driven.claimed() {
		ctx, cancel := context.WithTimeout(ctx, usageTimeout)
		read := fsUsage
		if v.block {
			read = deviceUsage
		}
		fs, err := call(ctx, &m.calls, "", "usage "+v.path, func(context.Context) (statsapi.FsStats, error) { return read(v.path) })
		cancel()
		if err == nil {
			ref := &statsapi.PVCReference{Namespace: v.claim.Namespace, Name: v.claim.Name}
			out[v.pod] = append(out[v.pod], statsapi.VolumeStats{Name: v.name, PVCRef: ref, FsStats: fs})
		}
	}
	return out
}

type claimedVolume struct {
	pod        types.UID
	name, path string
	block      bool
	claim      types.NamespacedName
}

// claimed returns the volumes that belong to a claim.
func (d *drivenVolumes) claimed() []claimedVolume {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []claimedVolume
	for pod, volumes := range d.pods {
		for name, v := range volumes {
			if v.claim.Name != "" {
				out = append(out, claimedVolume{pod: pod, name: name, path: cmp.Or(v.Path, v.Device), block: v.Device != "", claim: v.claim})
			}
		}
	}
	return out
}

func fsUsage(path string) (statsapi.FsStats, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return statsapi.FsStats{}, err
	}
	block := uint64(st.Bsize)
	return statsapi.FsStats{
		Time: metav1.Now(), CapacityBytes: new(st.Blocks * block), AvailableBytes: new(st.Bavail * block), UsedBytes: new((st.Blocks - st.Bfree) * block),
		Inodes: new(st.Files), InodesFree: new(st.Ffree), InodesUsed: new(st.Files - st.Ffree),
	}, nil
}

func deviceUsage(path string) (statsapi.FsStats, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return statsapi.FsStats{}, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	return statsapi.FsStats{Time: metav1.Now(), CapacityBytes: new(uint64(size))}, err
}

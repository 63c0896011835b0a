package stats

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	statsapi "k8s.io/kubelet/pkg/apis/stats/v1alpha1"

	"skiff/internal/files/diskusage"
)

// filesTimeout limits the time to measure the files of all pods, because a pod can have any number of them. The statistics
// lack what is not measured by then.
const filesTimeout = 2 * time.Second

// addFiles adds the disk space that the files of pods occupy to their statistics, which are in the same order.
func (c *Collector) addFiles(ctx context.Context, pods []podUsage, out []statsapi.PodStats) {
	ctx, cancel := context.WithTimeout(ctx, filesTimeout)
	defer cancel()
	node := fsStats(c.Dir, metav1.Now())
	if node == nil || c.Files == nil {
		return
	}
	for i := range pods {
		logs, sum, err := c.Files(ctx, pods[i].Pod)
		if err != nil {
			continue
		}
		for j := range out[i].Containers {
			one := &out[i].Containers[j]
			one.Logs = occupied(node, logs[one.Name])
			if r := one.Rootfs; r != nil && r.UsedBytes != nil && r.InodesUsed != nil {
				sum.Bytes += int64(*r.UsedBytes)
				sum.Inodes += int64(*r.InodesUsed)
			}
		}
		out[i].EphemeralStorage = occupied(node, sum)
	}
}

// occupied returns the statistics of files on a file system.
func occupied(fs *statsapi.FsStats, files diskusage.Usage) *statsapi.FsStats {
	bytes, inodes := uint64(files.Bytes), uint64(files.Inodes)
	out := *fs
	out.UsedBytes, out.InodesUsed = &bytes, &inodes
	return &out
}

// runtimeFs returns the statistics of what the runtime stores on a file system, nil if they are unknown.
func runtimeFs(u *runtimeapi.FilesystemUsage) *statsapi.FsStats {
	if u == nil {
		return nil
	}
	at := metav1.NewTime(time.Unix(0, u.Timestamp))
	fs := fsStats(u.GetFsId().GetMountpoint(), at)
	if fs == nil {
		fs = &statsapi.FsStats{Time: at}
	}
	fs.UsedBytes, fs.InodesUsed = value(u.UsedBytes), value(u.InodesUsed)
	return fs
}

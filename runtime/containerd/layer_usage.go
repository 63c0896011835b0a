package containerd

import (
	"context"
	"path/filepath"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/diskusage"
)

// measureLayer replaces the usage of a container's writable layer, which can be a minute old, with the present one. A
// container fills a disk faster than that. It adds the directories that the image declares as VOLUME, which nothing
// else counts. If ctx ends first, it keeps what is known by then.
func (d *Daemon) measureLayer(ctx context.Context, s *runtimeapi.ContainerStats) {
	id := s.GetAttributes().GetId()
	if s.WritableLayer == nil || id == "" {
		return
	}
	volumes, _ := diskusage.Of(ctx, filepath.Join(d.cfg.containersOnDisk(), id, volumesDir))
	bytes, inodes := s.WritableLayer.GetUsedBytes().GetValue(), s.WritableLayer.GetInodesUsed().GetValue()
	if now, err := d.services.client.SnapshotService(d.snapshotter).Usage(ctx, id); err == nil {
		bytes, inodes, s.WritableLayer.Timestamp = uint64(now.Size), uint64(now.Inodes), time.Now().UnixNano()
	}
	s.WritableLayer.UsedBytes = &runtimeapi.UInt64Value{Value: bytes + uint64(volumes.Bytes)}
	s.WritableLayer.InodesUsed = &runtimeapi.UInt64Value{Value: inodes + uint64(volumes.Inodes)}
}

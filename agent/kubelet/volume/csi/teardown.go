package csi

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"

	"skiff/internal/files/atomicfile"
)

// TearDown implements volume.Driver. The volume's last user on the node also unstages it. If that fails, the pod ends
// nevertheless, and Run tries again.
func (p *Plugin) TearDown(ctx context.Context, dir string) error {
	r, err := readRecord(dir)
	if err != nil || r == nil {
		return err
	}
	unlock, err := p.locks.Lock(ctx, string(r.volume()))
	if err != nil {
		return err
	}
	defer unlock()
	at := p.pathsOf(dir, r)
	if r.Called == "true" {
		if err := p.unpublish(ctx, r, at); err != nil {
			return err
		}
	}
	used, err := p.isUsedBesides(dir, r)
	if err != nil {
		return err
	}
	// Without the record, nothing would unpublish the volume, so it is removed last.
	if err := atomicfile.Remove(filepath.Join(dir, recordName)); err != nil {
		return err
	}
	if used {
		return nil
	}
	if err := p.leave(ctx, r.volume(), at); err != nil {
		p.cfg.Log.Warn("cannot unstage a volume that no pod uses any more, retrying", "volume", r.Volume, "err", err)
		p.retryUnstaging()
	}
	return nil
}

// unpublish undoes publish. It calls the driver even if the volume was never published completely, because the
// driver may have continued after a call was interrupted.
func (p *Plugin) unpublish(ctx context.Context, r *record, at paths) error {
	d, err := p.find(r.Driver)
	if err != nil {
		return err
	}
	_, err = call(ctx, d.node.NodeUnpublishVolume, &csipb.NodeUnpublishVolumeRequest{VolumeId: r.Handle, TargetPath: p.cfg.Paths.External(at.target)})
	if err != nil {
		return fmt.Errorf("the driver cannot unpublish the volume: %w", err)
	}
	if err := p.unmount(at.target); err != nil {
		return err
	}
	// The driver should have removed it.
	if err := atomicfile.Remove(at.target); err != nil {
		return err
	}
	if at.block {
		_ = os.Remove(filepath.Dir(at.target)) // if no other pod has the device
	}
	return nil
}

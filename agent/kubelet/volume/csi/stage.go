package csi

import (
	"context"
	"fmt"
	"os"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"

	"skiff/agent/kubelet/volume"
)

// stage prepares a persistent volume for all pods on the node, if the driver needs that and it was not
// done already. The caller holds the volume's lock.
func (p *Plugin) stage(ctx context.Context, q *request) error {
	if q.Volume == nil {
		return nil
	}
	needed, err := q.driver.can(ctx, csipb.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME)
	if err != nil || !needed {
		return err
	}
	staged, err := readRecord(q.stagingRecord)
	if err != nil || staged.isDone() {
		return err
	}
	secrets, err := p.secrets(ctx, q.Volume.Spec.CSI.NodeStageSecretRef)
	if err != nil {
		return err
	}
	capability, err := q.capability(ctx, true)
	if err != nil {
		return err
	}
	r := &record{Volume: q.record.Volume, Handle: q.record.Handle, Driver: q.record.Driver, Attached: q.record.Attached}
	if err := r.write(q.stagingRecord); err != nil {
		return err
	}
	if err := os.MkdirAll(q.staging, 0o750); err != nil {
		return err
	}
	_, err = call(ctx, q.driver.node.NodeStageVolume, &csipb.NodeStageVolumeRequest{
		VolumeId: r.Handle, PublishContext: q.publishContext, StagingTargetPath: p.cfg.Paths.External(q.staging),
		VolumeCapability: capability, Secrets: secrets, VolumeContext: q.Volume.Spec.CSI.VolumeAttributes,
	})
	if err != nil {
		return fmt.Errorf("the driver cannot stage the volume: %w", err)
	}
	r.Done = volume.MountsID()
	return r.write(q.stagingRecord)
}

// unstage undoes stage. The caller holds the volume's lock, and no pod uses the volume.
func (p *Plugin) unstage(ctx context.Context, at paths) error {
	r, err := readRecord(at.stagingRecord)
	if err != nil {
		return err
	}
	if r != nil {
		d, err := p.find(r.Driver)
		if err != nil {
			return err
		}
		// Whatever becomes of the call, the next pod needs the volume to be staged again.
		r.Done = ""
		if err := r.write(at.stagingRecord); err != nil {
			return err
		}
		_, err = call(ctx, d.node.NodeUnstageVolume, &csipb.NodeUnstageVolumeRequest{VolumeId: r.Handle, StagingTargetPath: p.cfg.Paths.External(at.staging)})
		if err != nil {
			return fmt.Errorf("the driver cannot unstage the volume: %w", err)
		}
	}
	if err := p.unmount(at.staging); err != nil {
		return err
	}
	p.removeStaging(at)
	return nil
}

// unmount removes a mount that a driver has left.
func (p *Plugin) unmount(path string) error {
	mounted, err := p.cfg.Mounter.IsMountPoint(path)
	if err != nil || !mounted {
		return err
	}
	return p.cfg.Mounter.Unmount(path)
}

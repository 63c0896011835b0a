package csi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/volume"
	"skiff/internal/kube/volumes"
)

// request is a volume of a pod while it is set up.
type request struct {
	*volume.Source
	paths
	record   *record
	driver   *driver
	settings *storagev1.CSIDriverSpec
	// publishContext is what the driver's controller has said when it attached the volume.
	publishContext map[string]string
}

// SetUp implements volume.Driver.
func (p *Plugin) SetUp(ctx context.Context, s *volume.Source) (container.Volume, error) {
	had, err := readRecord(s.Dir)
	if err != nil {
		return container.Volume{}, err
	}
	if had.isDone() {
		// Only the node's process was restarted. This works without the driver and the API server.
		return p.located(s, had), nil
	}
	if had == nil {
		had = p.newRecord(s)
	}
	q, err := p.prepare(ctx, s, had)
	if err != nil {
		return container.Volume{}, err
	}
	unlock, err := p.locks.Lock(ctx, string(q.record.volume()))
	if err != nil {
		return container.Volume{}, err
	}
	defer unlock()
	q.record.Called = "true"
	if err := q.record.write(s.Dir); err != nil {
		return container.Volume{}, err
	}
	if err := p.stage(ctx, q); err != nil {
		return container.Volume{}, errors.Join(err, p.forgetFailed(q, err))
	}
	if err := p.publish(ctx, q); err != nil {
		return container.Volume{}, err
	}
	if err := q.decideGroup(ctx); err != nil {
		return container.Volume{}, err
	}
	if err := p.expand(ctx, q); err != nil {
		return container.Volume{}, err
	}
	q.record.Done = volume.MountsID()
	if err := q.record.write(s.Dir); err != nil {
		return container.Volume{}, err
	}
	return p.located(s, q.record), nil
}

func (p *Plugin) located(s *volume.Source, r *record) container.Volume {
	at := p.pathsOf(s.Dir, r)
	if at.block {
		return container.Volume{Device: at.target, ReadOnly: isReadOnly(s)}
	}
	return container.Volume{Path: at.target, ReadOnly: isReadOnly(s)}
}

func isReadOnly(s *volume.Source) bool {
	return s.ReadOnly || s.Inline != nil && s.Inline.CSI.ReadOnly != nil && *s.Inline.CSI.ReadOnly
}

// prepare collects what the driver needs to know, and waits until the volume is attached.
func (p *Plugin) prepare(ctx context.Context, s *volume.Source, r *record) (*request, error) {
	if err := checkName(r.Driver); err != nil {
		return nil, err
	}
	d, err := p.waitFor(ctx, r.Driver)
	if err != nil {
		return nil, err
	}
	settings, err := p.settings(ctx, r.Driver)
	if err != nil {
		return nil, err
	}
	p.updateAllocatable(d, settings) // the CSIDriver may be younger than the driver
	if mode := storagev1.VolumeLifecycleMode(r.Lifecycle); !slices.Contains(settings.VolumeLifecycleModes, mode) {
		return nil, fmt.Errorf("volume mode %q not supported by driver %s (only supports %q)", mode, r.Driver, settings.VolumeLifecycleModes)
	}
	if settings.RequiresRepublish != nil && *settings.RequiresRepublish {
		r.Republish = "true"
	}
	q := &request{Source: s, paths: p.pathsOf(s.Dir, r), record: r, driver: d, settings: settings}
	if s.Volume == nil || settings.AttachRequired != nil && !*settings.AttachRequired {
		return q, p.needsNoAttachment(q)
	}
	if r.Attached != "true" {
		r.Attached = "true"
		if err := r.write(s.Dir); err != nil { // TearDown must know that the volume counts as in use
			return nil, err
		}
	}
	q.publishContext, err = p.attachment(ctx, r, settings)
	return q, err
}

func (p *Plugin) newRecord(s *volume.Source) *record {
	r := &record{Node: p.cfg.NodeName, Volume: filepath.Base(s.Dir)}
	if s.Volume != nil {
		r.Driver, r.Handle, r.Lifecycle = s.Volume.Spec.CSI.Driver, s.Volume.Spec.CSI.VolumeHandle, string(storagev1.VolumeLifecyclePersistent)
	} else {
		r.Driver, r.Lifecycle = s.Inline.CSI.Driver, string(storagev1.VolumeLifecycleEphemeral)
		r.Handle = fmt.Sprintf("csi-%x", sha256.Sum256([]byte(string(s.Pod.UID)+s.Name)))
	}
	r.Attachment = volumes.AttachmentName(r.Driver, r.Handle, p.cfg.NodeName)
	return r
}

// capability describes how the volume is used. group is nil unless the driver changes the files' group.
func (q *request) capability(ctx context.Context, group bool) (*csipb.VolumeCapability, error) {
	c := &csipb.VolumeCapability{}
	mode, err := q.accessMode(ctx)
	if err != nil {
		return nil, err
	}
	c.AccessMode = &csipb.VolumeCapability_AccessMode{Mode: mode}
	if q.block {
		c.AccessType = &csipb.VolumeCapability_Block{Block: &csipb.VolumeCapability_BlockVolume{}}
		return c, nil
	}
	mount := &csipb.VolumeCapability_MountVolume{FsType: q.fsType(), MountFlags: q.MountOptions()}
	if id := volume.FSGroup(q.Pod); id != nil && group {
		managed, err := q.driver.can(ctx, csipb.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP)
		if err != nil {
			return nil, err
		}
		if managed {
			mount.VolumeMountGroup = fmt.Sprint(*id)
		}
	}
	c.AccessType = &csipb.VolumeCapability_Mount{Mount: mount}
	return c, nil
}

func (q *request) fsType() string {
	if q.Volume != nil {
		return q.Volume.Spec.CSI.FSType
	}
	if t := q.Inline.CSI.FSType; t != nil {
		return *t
	}
	return ""
}

// accessMode translates the first access mode of the volume.
func (q *request) accessMode(ctx context.Context) (csipb.VolumeCapability_AccessMode_Mode, error) {
	mode := corev1.ReadWriteOnce
	if q.Volume != nil && len(q.Volume.Spec.AccessModes) > 0 {
		mode = q.Volume.Spec.AccessModes[0]
	}
	switch mode {
	case corev1.ReadOnlyMany:
		return csipb.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY, nil
	case corev1.ReadWriteMany:
		return csipb.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER, nil
	}
	precise, err := q.driver.can(ctx, csipb.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER)
	switch {
	case !precise:
		return csipb.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, err
	case mode == corev1.ReadWriteOncePod:
		return csipb.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER, nil
	}
	return csipb.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER, nil
}

// forgetFailed removes the records of a volume that the driver has refused, so that the pod can be deleted
// even if the driver is gone by then.
func (p *Plugin) forgetFailed(q *request, err error) error {
	if !isFinal(err) {
		return nil
	}
	used, err := p.isUsedBesides(q.Dir, q.record)
	if err != nil {
		return err
	}
	if !used {
		p.removeStaging(q.paths)
	}
	q.record.Called = ""
	return q.record.write(q.Dir)
}

// removeStaging removes the files of a volume that is not staged.
func (p *Plugin) removeStaging(at paths) {
	// The directories are only removed if they are empty.
	for _, path := range []string{at.staging, filepath.Join(at.stagingRecord, recordName), at.stagingRecord} {
		_ = os.Remove(path)
	}
	if at.block {
		_ = os.Remove(filepath.Dir(at.stagingRecord))
	}
}

// podInfo is what drivers learn about the pod if they ask for it.
func podInfo(pod *corev1.Pod, r *record) map[string]string {
	return map[string]string{
		"csi.storage.k8s.io/pod.name":            pod.Name,
		"csi.storage.k8s.io/pod.namespace":       pod.Namespace,
		"csi.storage.k8s.io/pod.uid":             string(pod.UID),
		"csi.storage.k8s.io/serviceAccount.name": cmp.Or(pod.Spec.ServiceAccountName, "default"),
		"csi.storage.k8s.io/ephemeral":           fmt.Sprint(r.Lifecycle == string(storagev1.VolumeLifecycleEphemeral)),
	}
}

package csi

import (
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/volume"
	"skiff/internal/kube/volumes"
)

const (
	recordName = "vol_data.json"
	// maxRecord limits the size of a record, in bytes.
	maxRecord = 64 << 10
)

// record is the content of vol_data.json. Everything that is needed to unpublish or unstage a volume is in
// it. Some drivers read these files, so it has upstream's keys, and only strings as values.
type record struct {
	Volume     string `json:"specVolID,omitempty"`
	Handle     string `json:"volumeHandle"`
	Driver     string `json:"driverName"`
	Node       string `json:"nodeName,omitempty"`
	Attachment string `json:"attachmentID,omitempty"`
	Lifecycle  string `json:"volumeLifecycleMode,omitempty"`
	// Attached is "true" if the volume must be attached to the node.
	Attached string `json:"attached,omitempty"`
	// Called is "true" once the driver has been called, which must then undo what it did.
	Called string `json:"called,omitempty"`
	// Republish is "true" if the volume must be published again from time to time.
	Republish string `json:"republish,omitempty"`
	// Size is the size of the volume that this node knows.
	Size string `json:"size,omitempty"`
	// Group is "true" if the kubelet applies the pod's fsGroup.
	Group string `json:"group,omitempty"`
	// Done is the value of volume.MountsID when staging or publishing was complete, "" before.
	Done string `json:"done,omitempty"`
}

func (r *record) write(dir string) error { return volume.WriteRecord(dir, recordName, 0o644, r) }

// readRecord returns the record in dir, nil if there is none.
func readRecord(dir string) (*record, error) {
	r := &record{}
	if found, err := volume.ReadRecord(dir, recordName, maxRecord, r); !found || checkName(r.Driver) != nil {
		return nil, err
	}
	return r, nil
}

// volume returns the volume's name in the status of nodes.
func (r *record) volume() corev1.UniqueVolumeName { return volumes.CSIName(r.Driver, r.Handle) }

// isDone reports whether staging or publishing was complete, and the mounts still exist.
func (r *record) isDone() bool { return r != nil && r.Done == volume.MountsID() }

// eachRecord calls fn with the directories and records of all volumes of pods.
func (p *Plugin) eachRecord(fn func(dir string, r *record)) error {
	pods, err := os.ReadDir(p.cfg.PodsDir)
	if err != nil {
		return err
	}
	for _, pod := range pods {
		for _, kind := range []string{"volumes", "volumeDevices"} {
			parent := filepath.Join(p.cfg.PodsDir, pod.Name(), kind, "kubernetes.io~csi")
			volumes, err := os.ReadDir(parent)
			if err != nil {
				continue // the pod has no such volumes
			}
			for _, v := range volumes {
				dir := filepath.Join(parent, v.Name())
				r, err := readRecord(dir)
				if err != nil {
					return err
				}
				if r != nil {
					fn(dir, r)
				}
			}
		}
	}
	return nil
}

// isUsedBesides reports whether the volume of a record is also used by a pod with another directory.
func (p *Plugin) isUsedBesides(dir string, r *record) (used bool, err error) {
	err = p.eachRecord(func(other string, o *record) {
		used = used || other != dir && o.volume() == r.volume()
	})
	return used, err
}

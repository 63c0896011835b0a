package iscsi

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/volume"
	"skiff/internal/files/atomicfile"
)

const (
	recordName = "iscsi.json"
	// maxRecord limits the size of a record, in bytes.
	maxRecord = 4 << 10
)

// record says what a volume of a pod uses.
type record struct {
	// Target is the name of the target, and Session the ID of the session with it.
	Target  string `json:"target"`
	Session string `json:"session"`
	LUN     int    `json:"lun"`
	// Namespace is that of the pod.
	Namespace string `json:"namespace"`
	// Attached is the name of a persistent volume in the status of nodes, "" for a volume that the pod defines.
	Attached corev1.UniqueVolumeName `json:"attached,omitempty"`
}

func (r *record) write(dir string) error { return volume.WriteRecord(dir, recordName, 0o600, r) }

// readRecord returns the record in dir, nil if there is none.
func readRecord(dir string) (*record, error) {
	r := &record{}
	if found, err := volume.ReadRecord(dir, recordName, maxRecord, r); !found {
		return nil, err
	}
	return r, nil
}

func removeRecord(dir string) error {
	return atomicfile.Remove(filepath.Join(dir, recordName))
}

// others returns the records of all volumes except that in dir.
func (d *Driver) others(dir string) ([]*record, error) {
	files, err := fs.Glob(os.DirFS(d.cfg.PodsDir), path.Join("*/volume*/kubernetes.io~iscsi/*", recordName))
	if err != nil {
		return nil, err
	}
	var records []*record
	for _, file := range files {
		other := filepath.Join(d.cfg.PodsDir, filepath.Dir(file))
		if other == dir {
			continue
		}
		r, err := readRecord(other)
		if err != nil {
			return nil, err
		}
		if r != nil {
			records = append(records, r)
		}
	}
	return records, nil
}

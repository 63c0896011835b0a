package localvolume

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/volumeapi"
)

var (
	// errNoVolume is returned for a volume that is on none of the node's disks.
	errNoVolume = errors.New("the volume does not exist")
	// errForeign is returned for a directory that the node does not manage.
	errForeign = volumeapi.Errorf(volumeapi.StatusRefused, "Skiff did not create this directory, or its parent is not in volume-dir, so it is left alone")
)

// find returns the place of the volume with this path, which may be in the trash. If it is not there, find
// looks for its name in the node's other directories: PersistentVolumes cannot be changed when the data
// directory or a disk moves.
func (m *Manager) find(path string) (place, error) {
	named := placeOf(path)
	if _, ok := parseName(named.name); !ok || filepath.Clean(path) != path {
		return place{}, errForeign
	}
	d, err := readDisks(m.cfg.DataDir)
	if err != nil {
		return place{}, err
	}
	known := slices.Contains(m.dirs, named.dir)
	if known {
		// Without its disk, a volume with the same name can only be an old copy.
		if err := d.check(named.dir); err != nil || named.exists() {
			return named, err
		}
	}
	var missing error
	for _, dir := range m.dirs {
		if err := d.check(dir); err != nil {
			missing = cmp.Or(missing, err)
		} else if p := (place{dir, named.name}); p.exists() {
			return p, nil
		}
	}
	switch {
	case missing != nil && !known:
		return place{}, missing
	case !known && named.exists():
		return place{}, errForeign
	}
	return place{}, errNoVolume
}

// placeOf returns the place that a path names, which may be in the trash.
func placeOf(path string) place {
	dir := filepath.Dir(path)
	if filepath.Base(dir) == trashDir {
		dir = filepath.Dir(dir)
	}
	return place{directory(dir), filepath.Base(path)}
}

func (p place) exists() bool { return exists(p.live()) || exists(p.trashed()) }

// Locate returns the directory of a local volume for a pod. The caller has checked that the claim is bound to
// it. So if the volume is in the trash, the cluster was restored to a time before the deletion, and it
// comes back.
func (m *Manager) Locate(claim *corev1.PersistentVolumeClaim, v *corev1.PersistentVolume) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if volumeapi.FolderOf(v) != "" {
		return m.locateFolder(claim, v)
	}
	path := volumeapi.PathOf(v)
	p, err := m.find(path)
	switch {
	case errors.Is(err, errForeign):
		return path, nil
	case errors.Is(err, errNoVolume):
		return "", fmt.Errorf("path %q does not exist: copy the volume's directory into %s, or mount its disk", path, m.dirs[0])
	case err != nil:
		return "", err
	}
	if err := m.takeOutOfTrash(p); err != nil {
		return "", err
	}
	m.claim(p, v.Spec.Capacity.Storage().Value(), volumeapi.RecordOf(claim, v))
	return p.live(), nil
}

package cgroup

import (
	"errors"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/host/freezer"
)

// Freezer returns the cgroup that freezes a pod.
func (m *Manager) Freezer(uid types.UID) (freezer.Cgroup, error) {
	qos, ok := m.Pods()[uid]
	switch {
	case !ok:
		return "", errors.New("the pod has no cgroup")
	case !m.unified && !mounted(m.freezerRoot()):
		return "", errors.New("the cgroup controller freezer is not mounted")
	}
	// With v1, the runtime only creates it with the first container.
	dir := filepath.Join(m.freezerRoot(), m.PodPath(uid, qos))
	return freezer.Cgroup(dir), os.MkdirAll(dir, 0o755)
}

// ThawPods thaws all pods.
func (m *Manager) ThawPods() {
	for uid, qos := range m.Pods() {
		freezer.Cgroup(filepath.Join(m.freezerRoot(), m.PodPath(uid, qos))).Thaw()
	}
}

func (m *Manager) freezerRoot() string {
	if m.unified {
		return m.root
	}
	return filepath.Join(m.root, "freezer")
}

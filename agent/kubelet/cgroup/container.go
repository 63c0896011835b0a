package cgroup

import (
	"io/fs"
	"path/filepath"
	"strings"
)

// ContainerPaths returns the paths that the cgroup of a container can have: that of containerd, and that of CRI-O.
func ContainerPaths(pod, id string) []string { return []string{pod + "/" + id, pod + "/crio-" + id} }

// Processes returns the PIDs in the cgroup of a container and below it. pod is the result of PodPath.
func (m *Manager) Processes(pod, id string) (pids []string) {
	for _, cg := range ContainerPaths(pod, id) {
		_ = filepath.WalkDir(m.Dir("cpu", cg), func(dir string, e fs.DirEntry, err error) error {
			if err == nil && e.IsDir() { // otherwise it is gone
				pids = append(pids, strings.Fields(string(ReadFile(filepath.Join(dir, "cgroup.procs"))))...)
			}
			return nil
		})
	}
	return pids
}

package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"k8s.io/utils/cpuset"
)

// CheckReserved returns why a cgroup of the system cannot be limited to r. The kubelet does not create it.
func (m *Manager) CheckReserved(cg string, r Resources) error {
	cg = path.Join("/", cg)
	if cg == "/" || strings.HasPrefix(m.kubePods+"/", cg+"/") || strings.HasPrefix(cg, m.kubePods+"/") {
		return fmt.Errorf("the cgroup %s overlaps with that of the pods, %s", cg, m.kubePods)
	}
	for _, c := range []struct {
		controller string
		limit      int64
	}{{"cpu", r.CPUShares}, {"memory", r.Memory}, {"pids", r.PIDs}} {
		if dir := m.Dir(c.controller, cg); c.limit != 0 && !mounted(dir) {
			return fmt.Errorf("there is no cgroup %s with the %s controller", cg, c.controller)
		}
	}
	return nil
}

// LimitReserved limits a cgroup of the system to what is reserved for it. With cgroup v2, the kernel also protects that
// much of its memory from being reclaimed for pods.
func (m *Manager) LimitReserved(cg string, r Resources) error {
	cg = path.Join("/", cg)
	if !m.unified {
		return m.apply(cg, r)
	}
	dir := m.root
	for part := range strings.SplitSeq(cg[1:], "/") {
		m.enableControllers(dir)
		dir = filepath.Join(dir, part)
	}
	err := m.apply(cg, r)
	if r.Memory != 0 {
		err = errors.Join(err, write(dir, "memory.min", strconv.FormatInt(r.Memory, 10)))
	}
	return err
}

// Cpuset returns the CPUs and the NUMA nodes that pods can be given. These are fewer than the machine's if the box is a
// container. It fails if the kernel has no cpuset controller.
func (m *Manager) Cpuset() (cpus, mems cpuset.CPUSet, err error) {
	dir, suffix := m.dirs["cpuset"], ""
	if m.unified {
		dir, suffix = m.root, ".effective"
	}
	read := func(file string) (cpuset.CPUSet, error) {
		data, err := os.ReadFile(filepath.Join(dir, file+suffix))
		if dir == "" || err != nil {
			return cpuset.New(), errors.New("this box has no cpuset cgroup controller")
		}
		return cpuset.Parse(strings.TrimSpace(string(data)))
	}
	if cpus, err = read("cpuset.cpus"); err == nil {
		mems, err = read("cpuset.mems")
	}
	return cpus, mems, err
}

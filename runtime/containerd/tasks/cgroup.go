package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/containerd/cgroups/v3"
	"github.com/containerd/cgroups/v3/cgroup1"
	v1 "github.com/containerd/cgroups/v3/cgroup1/stats"
	"github.com/containerd/cgroups/v3/cgroup2"
	v2 "github.com/containerd/cgroups/v3/cgroup2/stats"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"

	"skiff/internal/chans"
	"skiff/internal/host/freezer"
)

var errNoCgroup = fmt.Errorf("cgroup does not exist: %w", errdefs.ErrNotFound)

// Stats implements runtime.Task.
func (c *container) Stats(context.Context) (*types.Any, error) {
	stats, err := c.stats()
	if err != nil {
		return nil, err
	}
	return typeurl.MarshalAnyToProto(stats)
}

// stats returns the metrics of cgroup v1 or v2.
func (c *container) stats() (any, error) {
	if !chans.IsClosed(c.started) || c.startErr != nil {
		return nil, errNoCgroup
	}
	if cgroups.Mode() == cgroups.Unified {
		group, err := cgroup2.Load(c.record.Cgroup)
		if err != nil {
			return nil, err
		}
		stats, err := group.Stat()
		return stats, cgroupError(err)
	}
	group, err := cgroup1.Load(cgroup1.StaticPath(c.record.Cgroup))
	if err != nil {
		return nil, cgroupError(err)
	}
	return group.Stat(cgroup1.IgnoreNotExist)
}

func cgroupError(err error) error {
	if errors.Is(err, cgroup1.ErrCgroupDeleted) || errors.Is(err, os.ErrNotExist) {
		return errNoCgroup
	}
	return err
}

// wasOOMKilled reports whether the kernel has killed a process of the container for lack of memory.
func (c *container) wasOOMKilled() bool {
	stats, _ := c.stats()
	switch stats := stats.(type) {
	case *v1.Metrics:
		return stats.GetMemoryOomControl().GetOomKill() > 0
	case *v2.Metrics:
		return stats.GetMemoryEvents().GetOomKill() > 0
	}
	return false
}

// killIfFrozen kills and thaws the container if cgroup v1 has it frozen, in which state processes do not die.
func (c *container) killIfFrozen() {
	freezer.Cgroup(filepath.Join("/sys/fs/cgroup/freezer", c.record.Cgroup)).KillIfFrozenV1()
}

// Pids implements runtime.Task.
func (c *container) Pids(context.Context) ([]runtime.ProcessInfo, error) {
	pids, err := c.pids()
	if err = cgroupError(err); errors.Is(err, errNoCgroup) {
		return nil, nil
	}
	list := make([]runtime.ProcessInfo, len(pids))
	for i, pid := range pids {
		list[i].Pid = uint32(pid)
	}
	return list, err
}

func (c *container) pids() ([]uint64, error) {
	if cgroups.Mode() == cgroups.Unified {
		group, err := cgroup2.Load(c.record.Cgroup)
		if err != nil {
			return nil, err
		}
		return group.Procs(true)
	}
	group, err := cgroup1.Load(cgroup1.StaticPath(c.record.Cgroup))
	if err != nil {
		return nil, err
	}
	processes, err := group.Processes(cgroup1.Devices, true) // the one controller that runc insists on
	pids := make([]uint64, len(processes))
	for i, p := range processes {
		pids[i] = uint64(p.Pid)
	}
	return pids, err
}

// hasProcess reports whether a process is in the container's cgroup, whose name is the container's ID.
func (c *container) hasProcess(pid int) bool {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return strings.Contains(string(groups), "/"+c.id)
}

// removeEmptyCgroup reports whether it has found and removed the container's cgroup. The kernel refuses that while it
// has processes or children.
func (c *container) removeEmptyCgroup() (removed bool) {
	if c.record.SharesPIDs || !strings.HasSuffix(c.record.Cgroup, "/"+c.id) {
		return false
	}
	hierarchies := []string{"/sys/fs/cgroup"}
	if cgroups.Mode() != cgroups.Unified {
		hierarchies, _ = filepath.Glob("/sys/fs/cgroup/*") // only fails for a bad pattern
	}
	for _, dir := range hierarchies {
		err := syscall.Rmdir(filepath.Join(dir, c.record.Cgroup))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return false
		}
		removed = removed || err == nil
	}
	return removed
}

package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/host/freezer"
	"skiff/runtime/instance"
)

const cgroupMount = "/sys/fs/cgroup"

// hierarchies returns the mount points of the cgroup hierarchies: one with cgroup v2, one per
// controller with v1, and both in hybrid mode.
func hierarchies() ([]string, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(cgroupMount, &st); err != nil {
		return nil, fmt.Errorf("read the file system of %s: %w", cgroupMount, err)
	}
	if int64(st.Type) == unix.CGROUP2_SUPER_MAGIC {
		return []string{cgroupMount}, nil
	}
	entries, err := os.ReadDir(cgroupMount)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, e := range entries {
		if e.IsDir() { // the others are symbolic links, such as cpu → cpu,cpuacct
			out = append(out, filepath.Join(cgroupMount, e.Name()))
		}
	}
	return out, nil
}

// cgroupDirs returns the directories of parent and all cgroups below it, children before parents.
func cgroupDirs(parent string) ([]string, error) {
	if strings.Trim(parent, "/.") == "" {
		return nil, nil
	}
	roots, err := hierarchies()
	if err != nil {
		return nil, err
	}
	var out []string
	for _, root := range roots {
		var found []string
		err := filepath.WalkDir(filepath.Join(root, parent), func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err == nil && d.IsDir() {
				found = append(found, path)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, f := range slices.Backward(found) {
			out = append(out, f)
		}
	}
	return out, nil
}

// cgroups returns the directories of the instance's cgroups, children before parents.
func (c *PurgeConfig) cgroups() ([]string, error) {
	dirs, err := cgroupDirs(c.CgroupParent)
	if err != nil || !c.Shared {
		return dirs, err
	}
	pods := map[string]bool{}
	for _, dir := range c.Volumes {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			pods["pod"+e.Name()] = true
		}
	}
	return slices.DeleteFunc(dirs, func(dir string) bool {
		return !slices.ContainsFunc(strings.Split(dir, "/"), func(name string) bool { return pods[name] })
	}), nil
}

// HasContainers reports whether any process runs in the pods of a data directory, whichever runtime has started it.
func HasContainers(dataDir string) bool {
	c := PurgeConfig{CgroupParent: instance.Of(dataDir).CgroupParent(), Shared: true, Volumes: []string{filepath.Join(dataDir, "pods")}}
	pids, _ := processesIn(c.cgroups) // without cgroups, nothing is known
	return len(pids) > 0
}

// killFrozen kills and thaws the frozen ones of the cgroups that list returns.
func killFrozen(list func() ([]string, error)) error {
	dirs, err := list()
	for _, dir := range dirs {
		freezer.Cgroup(dir).KillIfFrozenV1()
	}
	return err
}

// killCgroups kills all processes in the cgroups that list returns.
func killCgroups(ctx context.Context, list func() ([]string, error)) error {
	return killUntilGone(ctx, "containers", func() ([]int, error) { return processesIn(list) })
}

// processesIn returns the processes in the cgroups that list returns.
func processesIn(list func() ([]string, error)) ([]int, error) {
	dirs, err := list()
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, dir := range dirs {
		data, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		if err != nil {
			continue // a threaded cgroup, or one that was just removed
		}
		for field := range strings.FieldsSeq(string(data)) {
			if pid, err := strconv.Atoi(field); err == nil && pid > 0 && alive(pid) {
				pids = append(pids, pid)
			}
		}
	}
	slices.Sort(pids) // cgroup v1 has each process once for each controller
	return slices.Compact(pids), nil
}

// removeCgroups removes the cgroups that list returns.
func removeCgroups(list func() ([]string, error)) error {
	dirs, err := list()
	if err != nil {
		return err
	}
	var errs []error
	for _, dir := range dirs {
		if err := unix.Rmdir(dir); err != nil && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, fmt.Errorf("remove cgroup %s: %w", dir, err))
		}
	}
	return errors.Join(errs...)
}

package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
)

// cgroups are the cgroups of a container, one in each hierarchy of the machine.
type cgroups []hierarchy

// hierarchy is a hierarchy of cgroups.
type hierarchy struct {
	// dir is the container's cgroup, and name that of the hierarchy's mount point below
	// /sys/fs/cgroup, "" for the only one.
	dir, name string
	// kind is cgroup or cgroup2, and options are those of its mount.
	kind    string
	options []string
}

const cgroupRoot = "/sys/fs/cgroup"

// newCgroups creates the cgroups of a container.
func newCgroups(name string) (cgroups, error) {
	mounts, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return i.FSType != "cgroup" && i.FSType != "cgroup2" || !strings.HasPrefix(i.Mountpoint, cgroupRoot), false
	})
	if err != nil {
		return nil, err
	}
	var groups cgroups
	for _, m := range mounts {
		h := hierarchy{dir: filepath.Join(m.Mountpoint, "skiff-test-"+name), name: strings.TrimPrefix(strings.TrimPrefix(m.Mountpoint, cgroupRoot), "/"), kind: m.FSType}
		if m.FSType == "cgroup" {
			h.options = slices.DeleteFunc(strings.Split(m.VFSOptions, ","), func(o string) bool { return o == "rw" || o == "ro" })
			if strings.Contains(m.VFSOptions, "name=") { // one without controllers
				h.options = append(h.options, "none")
			}
		}
		if err := os.Mkdir(h.dir, 0o755); err != nil {
			return nil, errors.Join(err, groups.remove())
		}
		groups = append(groups, h)
		// Version 1 of cpuset accepts no process before it has CPUs and memory.
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
			if b, err := os.ReadFile(filepath.Join(m.Mountpoint, file)); err == nil && m.FSType == "cgroup" {
				if err := os.WriteFile(filepath.Join(h.dir, file), b, 0o644); err != nil {
					return nil, errors.Join(err, groups.remove())
				}
			}
		}
	}
	return groups, nil
}

// join returns a shell script that moves the shell into the cgroups.
func (g cgroups) join() string {
	var b strings.Builder
	for _, h := range g {
		fmt.Fprintf(&b, "echo $$ >%s/cgroup.procs && ", h.dir)
	}
	return b.String()
}

// mount returns a shell script that mounts the hierarchies below $1 in the same layout as on the
// machine.
func (g cgroups) mount() string {
	if len(g) == 1 && g[0].name == "" {
		return `mount -t cgroup2 cgroup2 "$1"`
	}
	var b strings.Builder
	b.WriteString(`mount -t tmpfs -o mode=755 tmpfs "$1"`)
	for _, h := range g {
		options := ""
		if len(h.options) > 0 {
			options = " -o " + strings.Join(h.options, ",")
		}
		fmt.Fprintf(&b, ` && mkdir "$1/%[1]s" && mount -t %[2]s%[3]s %[2]s "$1/%[1]s"`, h.name, h.kind, options)
	}
	return b.String()
}

// remove removes the cgroups, after the container's processes were killed.
func (g cgroups) remove() error {
	var errs []error
	for _, h := range g {
		errs = append(errs, removeCgroup(h.dir))
	}
	return errors.Join(errs...)
}

// removeCgroup removes a cgroup and those in it. The kernel needs a moment after the last process has
// exited.
func removeCgroup(dir string) error {
	var err error
	for range 500 {
		var dirs []string
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		err = nil
		for _, dir := range slices.Backward(dirs) {
			if e := os.Remove(dir); e != nil && !errors.Is(e, fs.ErrNotExist) {
				err = e
			}
		}
		if err == nil {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

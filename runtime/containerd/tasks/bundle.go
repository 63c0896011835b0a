package tasks

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

const (
	recordFile = "task.json"
	specFile   = "config.json"
	rootfsDir  = "rootfs"
	execDir    = "exec"
)

// bundle is the directory of a task.
type bundle struct{ id, dir string }

// record is what the next start of skiff needs to know about a task.
type record struct {
	// Namespaces has the paths of the namespaces of a sandbox without a process, "" for the host's. It
	// is nil for other tasks.
	Namespaces map[specs.LinuxNamespaceType]string `json:"namespaces,omitempty"`

	IO runtime.IO `json:"io"`
	// Owner is the container's root, as the host sees it.
	Owner  owner  `json:"owner"`
	Cgroup string `json:"cgroup"`
	// SharesPIDs means that the container's other processes do not end with the first one.
	SharesPIDs bool `json:"sharesPIDs,omitempty"`
}

type owner struct {
	UID int `json:"uid"`
	GID int `json:"gid"`
}

func (b bundle) path(elem ...string) string {
	return filepath.Join(b.dir, filepath.Join(elem...))
}

// create creates the directory. runc passes through it as the root of the container's user namespace.
func (b bundle) create(spec *specs.Spec) error {
	if err := os.Mkdir(b.dir, 0o700); err != nil {
		return err
	}
	for _, m := range spec.Linux.GIDMappings {
		if m.ContainerID == 0 {
			return errors.Join(os.Chown(b.dir, -1, int(m.HostID)), os.Chmod(b.dir, 0o710))
		}
	}
	return nil
}

// writeJSON writes a file so that it is complete if it exists. No power failure needs to be survived.
func writeJSON(path string, value any) error {
	data, err := json.Marshal(value)
	if err == nil {
		err = os.WriteFile(path+".new", data, 0o600)
	}
	if err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func readJSON(path string, value any) error {
	data, err := os.ReadFile(path)
	if err == nil && json.Unmarshal(data, value) != nil {
		err = os.ErrNotExist // not a tmpfs, and the power has failed
	}
	return err
}

func (b bundle) readRecord() (rec record, err error) {
	err = readJSON(b.path(recordFile), &rec)
	return rec, err
}

// mountRootfs mounts the root file system. volatile means that nobody needs its files after a reboot.
func (b bundle) mountRootfs(mounts []mount.Mount, volatile bool) error {
	if err := os.Mkdir(b.path(rootfsDir), 0o711); err != nil {
		return err
	}
	if volatile && len(mounts) == 1 && mountVolatile(mounts[0], b.path(rootfsDir)) {
		return nil
	}
	if err := mount.All(mounts, b.path(rootfsDir)); err != nil {
		return fmt.Errorf("mount the root file system: %w", err)
	}
	return nil
}

// mountVolatile mounts an overlay that is never synced, and reports whether that has worked, as it does since Linux
// 5.10. To unmount any other overlay syncs the whole file system below it, with all that other pods have written.
func mountVolatile(m mount.Mount, target string) bool {
	for _, option := range m.Options {
		if work, ok := strings.CutPrefix(option, "workdir="); ok && m.Type == "overlay" {
			// If a start was interrupted, the mark of its mount would prevent any other.
			mark := filepath.Join(work, "work", "incompat")
			m.Options = append(slices.Clip(m.Options), "volatile")
			if os.RemoveAll(mark) == nil && m.Mount(target) == nil {
				return true
			}
			_ = os.RemoveAll(mark) // the next mount reports it
		}
	}
	return false
}

// remove unmounts what is in the bundle, and deletes it. It never deletes through a mount.
func (b bundle) remove() error {
	for _, name := range []string{rootfsDir, string(specs.IPCNamespace), string(specs.UTSNamespace)} {
		if err := removeMountPoint(b.path(name)); err != nil {
			return err
		}
	}
	if err := atomicfile.Remove(b.path(recordFile)); err != nil {
		return err
	}
	return os.RemoveAll(b.dir)
}

func removeMountPoint(path string) error {
	_ = unix.Unmount(path, unix.UMOUNT_NOFOLLOW) // if that was not enough, the removal fails
	if atomicfile.Remove(path) == nil {
		return nil
	}
	// This reads the table of all mounts, so it is not the first try.
	if err := mount.UnmountRecursive(path, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", path, err)
	}
	return atomicfile.Remove(path)
}

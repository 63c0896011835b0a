package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/host/wellknown"
	"skiff/runtime/instance"
)

// PowerCut simulates a power failure: only the host's disk survives. Every process is killed at
// once, and all kernel state is lost: mounts, cgroups, links, rules, and the files below /run. The
// clock and the boot ID stay those of the machine.
func (h *Host) PowerCut() {
	h.t.Helper()
	if h.process != nil {
		h.Kill()
	}
	in := instance.Of(h.DataDir)
	if err := errors.Join(h.place.killAll(in), h.renewView(), h.unmountAll(in), removeCgroups(in), removeRunDir(in), h.renewNamespace()); err != nil {
		h.t.Fatalf("cut the power of %s: %v", h.Name, err)
	}
}

// PowerCutWithCache is like PowerCut for a Card, which also loses all that the kernel has not written to it yet.
func (h *Host) PowerCutWithCache() {
	h.t.Helper()
	h.Kill()
	// Once the disk has been replaced, nothing would recognize these mounts as the host's.
	if err := wellknown.Unmount(h.DataDir); err != nil {
		h.t.Fatal(err)
	}
	dir, err := os.Open(h.DataDir)
	if err != nil {
		h.t.Fatal(err)
	}
	// This must never hit the machine's file system.
	var its, machines unix.Stat_t
	if err := errors.Join(unix.Fstat(int(dir.Fd()), &its), unix.Stat(h.Dir, &machines)); err != nil || its.Dev == machines.Dev {
		h.t.Fatalf("%s is not on a disk of its own (%v)", h.DataDir, err)
	}
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	if err := errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, withoutFlush), dir.Close()); err != nil {
		h.t.Fatal(err)
	}
	h.PowerCut()
	// The mount namespaces of other tests can keep the old file system alive, so the host gets a copy of its disk.
	const script = `umount -l "$1" && cp --sparse=always "$1.img" "$1.new" && mv "$1.new" "$1.img" && mount -o loop "$1.img" "$1"`
	if out, err := exec.Command("sh", "-c", script, "sh", h.DataDir).CombinedOutput(); err != nil {
		h.t.Fatalf("mount the disk of %s again: %v\n%s", h.Name, err, out)
	}
}

// killAll kills the processes in the namespace and in the containers until none is left.
func (p *place) killAll(in instance.Instance) error {
	for deadline := time.Now().Add(stopTimeout); ; time.Sleep(10 * time.Millisecond) {
		pids, err := p.processes()
		if err != nil {
			return err
		}
		for _, dir := range cgroups(in) {
			pids = append(pids, processesBelow(dir)...)
		}
		if len(pids) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("processes do not exit: %v", pids)
		}
		for _, pid := range pids {
			_ = unix.Kill(pid, unix.SIGKILL) // it may have exited
		}
	}
}

// cgroups returns the cgroups of the instance's pods and of its ingress proxy, in each hierarchy.
func cgroups(in instance.Instance) []string {
	var dirs []string
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/*"} {
		for _, name := range []string{in.CgroupParent(), in.IngressCgroup(), in.OwnCgroup()} {
			found, _ := filepath.Glob(root + name) // the pattern is valid
			dirs = append(dirs, found...)
		}
	}
	return dirs
}

func processesBelow(dir string) (pids []int) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Base(path) != "cgroup.procs" {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil // the cgroup has been removed
		}
		for field := range strings.FieldsSeq(string(text)) {
			if pid, err := strconv.Atoi(field); err == nil {
				pids = append(pids, pid)
			}
		}
		return nil
	})
	return pids
}

// renewView recreates the mount namespace of a host that has its own. The last process in the old
// one has exited, which removes its mounts.
func (h *Host) renewView() error {
	if h.place.view == nil {
		return nil
	}
	return h.place.view.renew()
}

// unmountAll unmounts the latest mounts first, because they may be stacked.
func (h *Host) unmountAll(in instance.Instance) error {
	var errs []error
	for _, point := range slices.Backward(h.mounts(in)) {
		if err := unix.Unmount(point, unix.MNT_DETACH); err != nil {
			errs = append(errs, fmt.Errorf("unmount %s: %w", point, err))
		}
	}
	return errors.Join(errs...)
}

// removeCgroups removes empty cgroups, the innermost first.
func removeCgroups(in instance.Instance) error {
	var errs []error
	for _, root := range cgroups(in) {
		var dirs []string
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		})
		errs = append(errs, err)
		for _, dir := range slices.Backward(dirs) {
			errs = append(errs, os.Remove(dir))
		}
	}
	return errors.Join(errs...)
}

// removeRunDir also removes the network namespaces of pods, to which it has links: all hosts share their directory.
func removeRunDir(in instance.Instance) error {
	_ = filepath.WalkDir(in.RunDir(), func(path string, _ fs.DirEntry, _ error) error {
		if target, err := os.Readlink(path); err == nil && strings.HasPrefix(target, "/var/run/netns/cni-") {
			_ = unix.Unmount(target, unix.MNT_DETACH) // it may have gone with the host's mounts
			_ = os.Remove(target)
		}
		return nil
	})
	return os.RemoveAll(in.RunDir())
}

// renewNamespace replaces the network namespace with a new one that has the same address.
func (h *Host) renewNamespace() error {
	if err := errors.Join(h.place.deleteNamespace(), h.place.makeNamespace()); err != nil {
		return err
	}
	return h.connect()
}

// connect connects the host's namespace to its network with the host's address. A new host gets an
// address first.
func (h *Host) connect() error {
	if h.network == nil {
		h.Addr = alone.Addr()
		return h.place.linkToNowhere()
	}
	if !h.Addr.IsValid() {
		h.Addr = h.network.next().Addr()
	}
	return h.network.attach(h.place, h.Addr, h.way())
}

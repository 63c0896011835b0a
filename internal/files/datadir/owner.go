package datadir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Owner is the process that is using a data directory.
type Owner struct {
	PID  int
	Role Role
	dir  string
}

func (o *Owner) String() string { return fmt.Sprintf("process %d (skiff %s)", o.PID, o.Role) }

// OwnerOf returns the process that is using a data directory, nil if there is none or it is not
// visible from here. The lock file names the process. OwnerOf checks that the process has this file
// open, because its PID may have been reused.
func OwnerOf(dir string) (*Owner, error) {
	b, err := os.ReadFile(lockFile(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	o := &Owner{dir: dir}
	if _, err := fmt.Sscan(string(b), &o.PID, &o.Role); err != nil {
		return nil, nil // being written
	}
	holds, err := o.holds()
	if err != nil || !holds {
		return nil, err
	}
	return o, nil
}

// BeingRemoved reports whether the last process that has used a data directory was an uninstall. Then the directory
// has left its cluster, and may lack any file.
func BeingRemoved(dir string) bool { return lastRole(dir) == Uninstall }

// lastRole returns the role of the last process that has locked a directory, "" if there is none, or if the file is not
// a lock of Skiff.
func lastRole(dir string) Role {
	b, _ := os.ReadFile(lockFile(dir))
	var pid int
	var as Role
	if _, err := fmt.Sscan(string(b), &pid, &as); err != nil || !bytes.Equal(b, record(pid, as)) {
		return ""
	}
	return as
}

// holds reports whether the process has the lock file open.
func (o *Owner) holds() (bool, error) {
	want, err := os.Stat(lockFile(o.dir))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	descriptors := filepath.Join("/proc", strconv.Itoa(o.PID), "fd")
	names, err := os.ReadDir(descriptors)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the files of %s: %w", o, err)
	}
	for _, n := range names {
		if have, err := os.Stat(filepath.Join(descriptors, n.Name())); err == nil && os.SameFile(want, have) {
			return true, nil
		}
	}
	return false, nil
}

// Unit returns the systemd unit whose main process is the owner, "" if there is none. systemd may
// restart that process.
func (o *Owner) Unit() string {
	proc := filepath.Join("/proc", strconv.Itoa(o.PID))
	environ, err := os.ReadFile(filepath.Join(proc, "environ"))
	if err != nil {
		return ""
	}
	cgroups, err := os.ReadFile(filepath.Join(proc, "cgroup"))
	if err != nil {
		return ""
	}
	return unitOf(o.PID, environ, cgroups)
}

// unitOf returns the unit of a process from its environment, which shows whether it is a main
// process, and its cgroups. The cgroups alone are not enough, because everything that a service's
// shell starts is in the service's cgroup.
func unitOf(pid int, environ, cgroups []byte) string {
	if !hasVariable(environ, "SYSTEMD_EXEC_PID="+strconv.Itoa(pid)) {
		return ""
	}
	for line := range strings.Lines(string(cgroups)) {
		if unit := filepath.Base(strings.TrimSpace(line)); strings.HasSuffix(unit, ".service") {
			return unit
		}
	}
	return ""
}

func hasVariable(environ []byte, variable string) bool {
	for v := range bytes.SplitSeq(environ, []byte{0}) {
		if string(v) == variable {
			return true
		}
	}
	return false
}

// Stop sends SIGTERM to the owner, and waits until it has exited or ctx ends. A process that
// no longer has the directory locked, or is neither server nor agent, is left alone.
func (o *Owner) Stop(ctx context.Context) error {
	if o.Role != Server && o.Role != Agent {
		return fmt.Errorf("%s is in use by %s, wait for it to finish", o.dir, o)
	}
	// The descriptor refers to this process even if its PID is reused. So it must be opened before
	// the process is checked again.
	fd, err := unix.PidfdOpen(o.PID, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("stop %s: %w", o, err)
	}
	defer unix.Close(fd)
	if holds, err := o.holds(); err != nil || !holds {
		return err
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGTERM, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("stop %s: %w", o, err)
	}
	for {
		gone, err := waitFor(fd, 100*time.Millisecond)
		if err != nil {
			return fmt.Errorf("wait for %s to exit: %w", o, err)
		}
		if gone {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s did not stop, stop it first: %w", o, ctx.Err())
		}
	}
}

// waitFor waits for a process to exit, for at most most, and reports whether it has.
func waitFor(pidfd int, most time.Duration) (bool, error) {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, int(most.Milliseconds()))
	if errors.Is(err, unix.EINTR) {
		return false, nil
	}
	return n > 0, err
}

package hostnet

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// lockDir contains a lock file for each network namespace with a node. Only root can create or open
// the files. A port or an abstract socket could be taken by any pod in the host's network, which
// could then prevent a node from starting.
const lockDir = "/run/skiff"

// InUseError is returned if another process runs a node in this network namespace.
type InUseError struct {
	// PID is 0 if it is unknown.
	PID int
}

// Error implements error.
func (i *InUseError) Error() string {
	who := "another skiff"
	if i.PID > 0 {
		who = fmt.Sprintf("process %d, another skiff,", i.PID)
	}
	return who + " runs a node in this box's network: stop it, or run this one in its own network namespace"
}

// LockNetwork makes this process the only one that runs a node in its network namespace, until the
// result is closed or the process exits. Two nodes would conflict, because there is only one set of
// addresses, routes and rules for services. LockNetwork returns an InUseError if another process
// has the lock.
func LockNetwork() (io.Closer, error) {
	c, err := lockNetworkIn(lockDir)
	if taken := (*InUseError)(nil); err != nil && !errors.As(err, &taken) {
		return nil, fmt.Errorf("lock the network for this node: %w", err)
	}
	return c, err
}

func lockNetworkIn(dir string) (io.Closer, error) {
	var ns unix.Stat_t
	if err := unix.Stat("/proc/thread-self/ns/net", &ns); err != nil {
		return nil, fmt.Errorf("identify the network namespace: %w", err)
	}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "network-"+strconv.FormatUint(ns.Ino, 10))
	for {
		f, err := lockFile(path)
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, &InUseError{PID: lockOwner(path)}
		}
		if err != nil {
			return nil, err
		}
		if f == nil {
			continue // its last owner removed it meanwhile
		}
		c := &networkLock{f}
		if err = f.Truncate(0); err == nil {
			_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())), 0)
		}
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		return c, nil
	}
}

// lockFile locks the file at path. It returns nil if the file has been replaced meanwhile.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // err says more
		return nil, os.NewSyscallError("flock", err)
	}
	locked, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if there, err := os.Lstat(path); err != nil || !os.SameFile(locked, there) {
		return nil, f.Close()
	}
	return f, nil
}

// networkLock is a locked file.
type networkLock struct{ file *os.File }

// Close removes the file while it is still locked, so that a process that has opened it notices the
// removal.
func (n *networkLock) Close() error { return errors.Join(os.Remove(n.file.Name()), n.file.Close()) }

// lockOwner returns the process that has the lock, 0 if it is not known yet.
func lockOwner(path string) int {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	return pid
}

package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Role is the role of a process that uses a data directory.
type Role string

// The roles. Owner.Stop only stops servers and agents.
const (
	Server    Role = "server"
	Agent     Role = "agent"
	Uninstall Role = "uninstall"
	Killall   Role = "killall"
	Replace   Role = "restore"
)

func lockFile(dir string) string { return filepath.Join(dir, "lock") }

// record returns the text of a lock file. Its length is fixed, so that it can be overwritten
// on a full disk.
func record(pid int, as Role) []byte { return fmt.Appendf(nil, "%-10d %-12s\n", pid, as) }

// Lock locks an existing directory, without reading its marker. The lock is released when the
// file is closed or the process exits. Lock returns an InUseError if another process has the
// lock.
func Lock(dir string, as Role) (*os.File, error) {
	if _, err := os.Stat(markerFile(dir)); err != nil && lastRole(dir) == "" && len(find(dir, "lock")) > 0 && !isEmpty(lockFile(dir)) {
		return nil, notOurs(dir, lockFile(dir))
	}
	f, err := os.OpenFile(lockFile(dir), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = inUse(dir)
	}
	if err == nil {
		_, err = f.WriteAt(record(os.Getpid(), as), 0)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// InUseError is returned if another process is using a data directory.
type InUseError struct {
	Dir string
	// Owner is nil if the process cannot be seen from here.
	Owner *Owner
}

func (i *InUseError) Error() string {
	if i.Owner == nil {
		return fmt.Sprintf("%s is in use by a process that cannot be seen from here, maybe in a container: stop it, or choose another directory", i.Dir)
	}
	return fmt.Sprintf("%s is in use by %s: stop it, or choose another directory", i.Dir, i.Owner)
}

func inUse(dir string) error {
	owner, err := OwnerOf(dir)
	if err != nil {
		owner = nil
	}
	return &InUseError{Dir: dir, Owner: owner}
}

package programs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// NoExecError means that a directory is on a file system that is mounted noexec.
type NoExecError struct{ Dir string }

// Error implements error.
func (n *NoExecError) Error() string {
	return fmt.Sprintf("%s is on a file system that is mounted noexec, so the programs that run containers cannot be executed: mount it without noexec, or choose another --data-dir", n.Dir)
}

// CheckExec returns a NoExecError if programs in dir cannot be executed. dir must exist.
func CheckExec(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("read the file system of %s: %w", dir, err)
	}
	if fs.Flags&unix.ST_NOEXEC != 0 {
		return &NoExecError{dir}
	}
	return nil
}

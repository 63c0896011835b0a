package upgrade

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/release"
)

// obstacle returns why the executable cannot be replaced and what to do, "" if it can. needsSpace is set
// unless there is a candidate.
func (m *Member) obstacle(needsSpace bool) string {
	dir := filepath.Dir(m.program)
	switch {
	case isMainProcessOfContainer():
		return "it runs in a container, which would lose the new executable: start it from the image of the new version"
	case m.cfg.Packaged(m.program):
		return m.program + " belongs to a package: upgrade it with the package manager"
	case !release.HasKey():
		return "its executable was built without a release key, so it cannot verify a release: upgrade it with `skiff install`"
	case !m.runs(m.program):
		return m.program + " has been replaced since it was started: restart it"
	case unix.Access(dir, unix.W_OK) != nil || isFixed(m.program):
		return m.program + " is read-only: replace it the same way it was installed, and restart it"
	}
	if needsSpace {
		if err := checkSpace(dir, m.running.Size()); err != nil {
			return err.Error()
		}
	}
	return ""
}

// containerInits are the programs that container engines put in front of the main process on request.
var containerInits = []string{"docker-init", "podman-init", "tini", "dumb-init", "catatonit"}

// isMainProcessOfContainer reports whether a container ends with this process. Containers with an init
// system keep their files, like boxes.
func isMainProcessOfContainer() bool {
	if os.Getppid() != 1 {
		return os.Getpid() == 1
	}
	name, err := os.ReadFile("/proc/1/comm")
	return err == nil && slices.Contains(containerInits, strings.TrimSpace(string(name)))
}

// isFixed reports whether a file cannot be replaced although its directory is writable.
func isFixed(path string) bool {
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, 0, 0, &s)
	return err == nil && s.Attributes&(unix.STATX_ATTR_MOUNT_ROOT|unix.STATX_ATTR_IMMUTABLE|unix.STATX_ATTR_APPEND) != 0
}

// reserve is the space in bytes that an upgrade leaves for the store and for pods.
const reserve = 64 << 20

// checkSpace returns an error if size bytes in a directory would use the reserve.
func checkSpace(dir string, size int64) error {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if int64(s.Bavail)*int64(s.Bsize) < size+reserve {
		// The text leaves out the free space, because a status with it would change all the time.
		return fmt.Errorf("the disk of %s is too full: make sure that more than %d MiB are free", dir, (size+reserve)>>20)
	}
	return nil
}

// sparingWriter writes to a file in dir until only the reserve is left. It remembers its error.
type sparingWriter struct {
	w   io.Writer
	dir string
	err error
}

// Write implements io.Writer.
func (s *sparingWriter) Write(p []byte) (n int, err error) {
	if s.err == nil {
		s.err = checkSpace(s.dir, int64(len(p)))
	}
	if s.err == nil {
		n, s.err = s.w.Write(p)
	}
	return n, s.err
}

// Package safepath checks who can change files that this process trusts, such as programs that it runs as root.
//
//	if who := safepath.Stranger("/usr/local/bin/crun"); who != "" {
//		return errors.New(who) // user 1000 can change /usr/local/bin
//	}
package safepath

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Stranger says who besides root and this user can change or replace a file or directory, "" for nobody, or why that
// is unknown. In a directory like /tmp, users can only replace their own files.
func Stranger(path string) string {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err.Error()
	}
	for ; ; path = filepath.Dir(path) {
		var s unix.Stat_t
		if err := unix.Stat(path, &s); err != nil {
			return fmt.Sprintf("stat %s: %v", path, err)
		}
		sticky := s.Mode&unix.S_IFMT == unix.S_IFDIR && s.Mode&unix.S_ISVTX != 0
		switch {
		case s.Uid != 0 && int(s.Uid) != os.Geteuid():
			return fmt.Sprintf("user %d can change %s", s.Uid, path)
		case !sticky && (s.Mode&0o002 != 0 || s.Mode&0o020 != 0 && s.Gid != 0):
			return "other users can change " + path
		case path == "/":
			return ""
		}
	}
}

// Package paths compares paths, follows their symbolic links, and opens them without following any.
//
//	inside := paths.Within(paths.Resolve(path), paths.Resolve(dir))
package paths

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// maxLinks is the limit of Linux, see path_resolution(7).
const maxLinks = 40

// Within reports whether path is dir, or is below it. It only compares the names.
func Within(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rest)
}

// Resolve returns a path without the links in the part of it that exists.
func Resolve(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(Resolve(dir), filepath.Base(path))
	}
	return path
}

// Follow returns where an absolute path leads, which need not exist. It calls check with the resolved path of each link
// before it follows it, and returns the first error. Each link is read once, so none can be swapped in after its check.
func Follow(path string, check func(link string) error) (string, error) {
	at, rest := "/", path
	for links := 0; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		next := filepath.Join(at, name)
		target, err := os.Readlink(next)
		if err != nil {
			at = next
			continue
		}
		if links++; links > maxLinks {
			return "", &fs.PathError{Op: "follow", Path: path, Err: syscall.ELOOP}
		}
		if err := check(next); err != nil {
			return "", err
		}
		if rest = target + "/" + rest; filepath.IsAbs(target) {
			at = "/"
		}
	}
	return at, nil
}

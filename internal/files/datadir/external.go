package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// makeAll is like os.MkdirAll, but returns the parents of path that it has created, outer ones
// first.
func makeAll(path string, mode fs.FileMode) ([]string, error) {
	parents := missingParents(path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	if err := os.Mkdir(path, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return parents, nil
}

// missingParents returns the parents of path that do not exist, outer ones first.
func missingParents(path string) (missing []string) {
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			slices.Reverse(missing)
			return missing
		}
		missing = append(missing, dir)
	}
}

// localhost is the content of the hosts file that a box without one gets.
const localhost = "127.0.0.1\tlocalhost\n::1\tlocalhost\n"

// MakeHostsFile creates the box's hosts file, unless it exists, and records it. Minimal systems lack
// it, but the container runtime copies it for every pod.
func (d *Dir) MakeHostsFile(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.AddExternal(path); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(localhost), 0o644)
}

// MakeExternalLink creates a symbolic link outside of the data directory and records it. It replaces a link
// that leads nowhere, and leaves everything else at that path alone.
func (d *Dir) MakeExternalLink(path, target string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.AddExternal(append(missingParents(path), path)...); err != nil {
		return err
	}
	if err := atomicfile.Remove(path); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.Symlink(target, path)
}

// isUsers reports whether somebody has edited the hosts file since it was created.
func isUsers(path string) bool {
	if filepath.Base(path) != "hosts" {
		return false
	}
	b, err := os.ReadFile(path)
	return err == nil && string(b) != localhost
}

// RemoveExternal removes files and empty directories, inner ones first.
func RemoveExternal(paths []string) error {
	var errs []error
	for _, path := range slices.Backward(paths) {
		if isUsers(path) {
			continue
		}
		err := os.Remove(path)
		if errors.Is(err, unix.ENOTEMPTY) || errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EROFS) || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

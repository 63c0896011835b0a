package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/files/rmtree"
	"skiff/internal/host/mounts"
)

// Saved returns the relative paths of the backups in a directory, of the passphrases of uninstalled clusters, and of the
// state that a restore or a rejoin has replaced.
func Saved(dir string) []string {
	return slices.DeleteFunc(find(dir, saved...), func(name string) bool { return len(filesOf(dir, name)) == 0 })
}

// filesOf returns what Skiff has made of an entry of Saved. Replaced state has whole folders of the data directory, with
// any files of the user in them.
func filesOf(dir, name string) []string {
	if filepath.Dir(name) != ReplacedDir {
		return []string{name}
	}
	return in(name, find(filepath.Join(dir, name), slices.Concat(state, []string{TokenFile, markerName, "from-backup"})...)...)
}

// RemoveSaved deletes what Saved returns, except for what is in the folders that keep names.
func RemoveSaved(dir string, keep ...string) error {
	var errs []error
	for _, name := range Saved(dir) {
		errs = append(errs, removeAll(dir, filesOf(dir, name), keep))
		if filepath.Dir(name) == ReplacedDir {
			removeFolders(filepath.Join(dir, name), nil)
			_ = unix.Rmdir(filepath.Join(dir, name))
		}
	}
	return errors.Join(errs...)
}

// removeFolders removes Skiff's folders, unless keep names them, or they have files, or are links or mount points.
func removeFolders(dir string, keep []string) {
	for _, name := range slices.Backward(folders(dir)) {
		if !slices.Contains(keep, name) {
			_ = unix.Rmdir(filepath.Join(dir, name))
		}
	}
}

// Remove deletes the state of a server or an agent, and then the marker, so that a run that fails can be repeated. It
// keeps what Saved returns, volumes, and everything that Skiff has not made. Without a marker, m is nil, and there is no
// proof for any state. beforeKeys is called before the CAs and keys are deleted, when the rest has made room on a full
// disk. The caller holds the lock.
func Remove(dir string, m *Marker, beforeKeys func() error) error {
	var found []string
	if m != nil {
		own := slices.DeleteFunc(find(dir, slices.Concat(state, early)...), m.wasFound)
		if err := removeAll(dir, own, append([]string{PKIDir}, m.Foreign...)); err != nil {
			return err
		}
		if err := beforeKeys(); err != nil {
			return err
		}
		if err := removeAll(dir, own, m.Foreign); err != nil {
			return err
		}
		found = slices.Concat(m.Found, m.Foreign)
	}
	removeFolders(dir, found)
	last := find(dir, "lock")
	if m != nil || isEmpty(markerFile(dir)) {
		last = append(find(dir, markerName), last...)
	}
	return removeAll(dir, last, nil)
}

func (m *Marker) wasFound(name string) bool { return slices.Contains(m.Found, name) }

// removeAll deletes relative paths, except for those in the folders that keep names. A link or a mount in the place of
// one is the user's.
func removeAll(dir string, names, keep []string) error {
	points, err := mounts.At(dir)
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range names {
		top, _, _ := strings.Cut(name, "/")
		path := filepath.Join(dir, name)
		info, err := os.Lstat(path)
		if err != nil || slices.Contains(keep, top) || slices.Contains(points, path) || info.Mode()&fs.ModeSymlink != 0 && !matches(logLinks, name) && !matches(runcLink, name) {
			continue
		}
		errs = append(errs, rmtree.Remove(path))
	}
	return errors.Join(errs...)
}

// Others returns the names in a directory that have something in them, or are something, that is left after Remove
// and is neither a volume nor in Saved.
func Others(dir string) (names []string) {
	kept := Saved(dir)
	entries, _ := os.ReadDir(dir) // it may be gone
	for _, e := range entries {
		inside, _ := os.ReadDir(filepath.Join(dir, e.Name()))
		others := len(inside) == 0 || slices.ContainsFunc(inside, func(i fs.DirEntry) bool { return !slices.Contains(kept, e.Name()+"/"+i.Name()) })
		if others && e.Name() != VolumesDir && e.Name() != VolumesFile && filepath.Ext(e.Name()) != mounts.NoteExtension {
			names = append(names, e.Name())
		}
	}
	return names
}

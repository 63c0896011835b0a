package datadir

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skiff/internal/host/mounts"
)

// CheckDisks returns a mounts.MissingError if the disk with the data directory is missing, or one with a folder in it
// that a start needs. Otherwise, a box would start a new, empty cluster below the mount point.
func CheckDisks(dir string) error {
	var paths []string
	for _, name := range needed {
		paths = append(paths, filepath.Join(dir, name))
	}
	return mounts.CheckPresent(paths...)
}

// Folders returns the data directory and the folders in it that Skiff uses, any of which may be on a disk of its own.
func Folders(dir string) []string {
	all := []string{dir}
	for _, name := range folders(dir) {
		all = append(all, filepath.Join(dir, name))
	}
	return all
}

// checkStart returns an error if a start would write to the wrong disk, to an old copy, or to somebody else's files. It
// changes nothing.
func checkStart(dir string) error {
	if err := CheckDisks(dir); err != nil {
		return err
	}
	if err := checkMovedAway(dir); err != nil {
		return err
	}
	if m, err := ReadMarker(dir); err != nil || m != nil || WasUsed(dir) {
		return err
	}
	return checkUnused(dir)
}

// WasUsed reports whether a server or an agent has used a directory that has no marker: a power cut may lose the first
// one, and a damaged one is removed.
func WasUsed(dir string) bool {
	identity, _ := os.ReadFile(filepath.Join(Store(dir), "identity.json"))
	if bytes.Contains(identity, []byte(`"format"`)) && bytes.Contains(identity, []byte(`"cluster"`)) {
		return true
	}
	if as := lastRole(dir); as != "" {
		return as != Uninstall
	}
	return isEmpty(lockFile(dir)) && isEmpty(markerFile(dir))
}

// checkUnused returns an error if dir has something that Skiff would take for its own, and overwrite or delete.
func checkUnused(dir string) error {
	for _, name := range find(dir, slices.Concat(state, wiped)...) {
		if path := filepath.Join(dir, name); !isEmpty(path) {
			return notOurs(dir, path)
		}
	}
	return nil
}

func notOurs(dir, path string) error {
	return fmt.Errorf("%s was not created by skiff, which needs that name: move it away, or give skiff a directory of its own, such as %s; nothing was changed", path, filepath.Join(dir, "skiff"))
}

// found returns what is in a directory before its first use and would later look like Skiff's.
func found(dir string) []string {
	empty := slices.DeleteFunc(folders(dir), func(name string) bool { return !isEmpty(filepath.Join(dir, name)) })
	return append(find(dir, TokenFile), empty...)
}

// isEmpty reports whether path is a file without content, or a directory without entries, like a new disk.
func isEmpty(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return err == nil && info.Size() == 0
	}
	entries, err := os.ReadDir(path)
	return err == nil && (len(entries) == 0 || len(entries) == 1 && entries[0].Name() == "lost+found")
}

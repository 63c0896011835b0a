package localvolume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"skiff/internal/files/atomicfile"
	"skiff/internal/protocol/volumeapi"
)

// Names in a directory for volumes. It may be the root of a disk with other people's files.
const (
	markFile   = ".skiff-volumes"
	recordsDir = ".skiff-records"
	trashDir   = ".skiff-trash"
	// Prefixes of directories that are not volumes yet, or not any more.
	newPrefix     = ".new-"
	removedPrefix = ".removed-"
)

const (
	word       = `([a-z0-9][a-z0-9.-]*)`
	volumeName = `(pvc-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`
	// maxName leaves room for the prefixes and suffixes in the names of files.
	maxName = 235
)

// The names of volumes contain the UID of their first claim. So they are unique, and no folder of a user
// has such a name by accident.
var (
	ownName = regexp.MustCompile(`^` + word + `_` + word + `_` + volumeName + `$`)
	k3sName = regexp.MustCompile(`^` + volumeName + `_` + word + `_` + word + `$`)
)

// parseName returns what the name of a volume's directory says about it. It reports false for other names.
func parseName(name string) (volumeapi.Volume, bool) {
	if len(name) > maxName {
		return volumeapi.Volume{}, false
	}
	if m := ownName.FindStringSubmatch(name); m != nil {
		return volumeapi.Volume{Namespace: m[1], Claim: m[2], Name: m[3]}, true
	}
	if m := k3sName.FindStringSubmatch(name); m != nil {
		return volumeapi.Volume{Name: m[1], Namespace: m[2], Claim: m[3]}, true
	}
	return volumeapi.Volume{}, false
}

// directory is the path of a directory for volumes.
type directory string

func (d directory) join(names ...string) string {
	return filepath.Join(string(d), filepath.Join(names...))
}

// list returns the volumes whose names have a prefix, in a subdirectory or in "". The names are without
// the prefix.
func (d directory) list(sub, prefix string) (list []place, err error) {
	entries, err := os.ReadDir(d.join(sub))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		name, hasPrefix := strings.CutPrefix(e.Name(), prefix)
		if _, ok := parseName(name); ok && hasPrefix && !e.Type().IsRegular() {
			list = append(list, place{d, name})
		}
	}
	return list, err
}

// place is where a volume is, whether in the trash or not.
type place struct {
	dir  directory
	name string
}

func (p place) live() string       { return p.dir.join(p.name) }
func (p place) trashed() string    { return p.dir.join(trashDir, p.name) }
func (p place) unfinished() string { return p.dir.join(newPrefix + p.name) }
func (p place) removed() string    { return p.dir.join(removedPrefix + p.name) }
func (p place) recordFile() string { return p.dir.join(recordsDir, p.name+".json") }
func (p place) stampFile() string  { return p.dir.join(trashDir, p.name+".json") }

// exists reports whether there is something at path. If the disk does not tell, there may be.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// move renames a directory durably. The kernel does not let it replace one with files.
func move(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(to)), atomicfile.SyncDir(filepath.Dir(from)))
}

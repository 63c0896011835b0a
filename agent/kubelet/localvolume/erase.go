package localvolume

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/agent/kubelet/localvolume/projectquota"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/paths"
	"skiff/internal/files/rmtree"
	"skiff/internal/host/mounts"
)

// erase is the only function in Skiff that removes the files of a volume; test/structure keeps it so. It
// refuses every directory but a copy that was never complete, and one that condemn has renamed. Unless freed is nil,
// it adds their bytes to it.
func erase(path string, freed *int64) error {
	name, doomed := strings.CutPrefix(filepath.Base(path), removedPrefix)
	if !doomed {
		name, doomed = strings.CutPrefix(name, newPrefix)
	}
	if _, ok := parseName(name); !ok || !doomed {
		return fmt.Errorf("%s must not be erased", path)
	}
	project := projectquota.Of(path)
	if err := rmtree.RemoveCounting(path, freed); err != nil {
		return cmp.Or(checkUnmounted(path), fmt.Errorf("erase %s: %w", path, err))
	}
	project.Free(filepath.Dir(path))
	return nil
}

// checkUnmounted returns an error if something is mounted in one of these volumes. Its files are somebody else's.
func checkUnmounted(paths ...string) error {
	points, err := mounts.At(paths...)
	if len(points) > 0 {
		return fmt.Errorf("something is mounted in a volume that is to be erased; run `umount %s` first", points[0])
	}
	return err
}

// condemn is the point of no return for the volume at from, which is one of p's paths.
func (p place) condemn(from string) error {
	if err := move(from, p.removed()); err != nil {
		return err
	}
	if p.exists() { // somebody has copied it by hand
		return nil
	}
	return errors.Join(atomicfile.Remove(p.stampFile()), atomicfile.Remove(p.recordFile()))
}

// condemnCopy is the point of no return for a copy. Its files go by themselves, because they have a quota.
func (c Copy) condemnCopy() error {
	if c.folder() != "" { // they may be on another disk, and have only come from a backup
		// If the directory around them is gone, or is a link now, they are not where they were made.
		held, release, err := c.Hold()
		if err == nil {
			defer release()
			err = erase(held.Files(), nil)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, paths.ErrPlanted) {
			return err
		}
	} else if exists(c.Files()) {
		if err := c.renamed().condemn(c.Files()); err != nil {
			return err
		}
	}
	return c.renamed().condemn(c.Dir())
}

// condemnCopies condemns the selected copies.
func (d directory) condemnCopies(selected func(Copy) bool) (err error) {
	for _, area := range areas {
		list, failed := d.list(areaDir(area), "")
		for _, p := range list {
			if selected(Copy{place: p, area: area}) {
				failed = errors.Join(failed, Copy{place: p, area: area}.condemnCopy())
			}
		}
		err, _ = errors.Join(err, failed), unix.Rmdir(d.join(areaDir(area))) // it stays if it has other files
	}
	return err
}

// eraseAll erases the directories with a prefix.
func (d directory) eraseAll(prefix string, freed *int64) error {
	list, err := d.list("", prefix)
	for _, p := range list {
		err = errors.Join(err, erase(d.join(prefix+p.name), freed))
	}
	return err
}

// EraseAll erases the volumes and the trash of the stopped node with this data directory, and the files that
// describe them. Outside of the data directory, it leaves the volumes that this node is not known to have used
// last; Stored still lists them. If a disk is missing, or something is mounted in a volume, it erases nothing.
func EraseAll(dataDir string) error {
	d, err := readDisks(dataDir)
	if err != nil {
		return err
	}
	dirs := append([]directory{d.main()}, d.Others...)
	stored, err := Stored(dataDir)
	if err != nil {
		return err
	}
	var paths []string
	for _, v := range stored {
		paths = append(paths, v.Path)
	}
	if err := checkUnmounted(paths...); err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := dir.condemnCopies(func(c Copy) bool { return dir == d.main() || c.isOf(d.Node) }); err != nil {
			return err
		}
		if err := dir.eraseVolumes(func(p place) bool { return dir == d.main() || p.record().Node == d.Node }); err != nil {
			return err
		}
	}
	if left, err := Stored(dataDir); err != nil || len(left) > 0 {
		return err
	}
	// Without this file first, a directory without its mark would look like a missing disk.
	err = errors.Join(atomicfile.Remove(filepath.Join(dataDir, disksFile)), atomicfile.Remove(d.main().join(formerDisksFile)))
	for _, dir := range dirs {
		err = errors.Join(err, dir.unmark())
	}
	_ = unix.Rmdir(string(d.main())) // it stays if it has other files, or is a mount point or a link
	return err
}

// eraseVolumes erases the selected volumes, whether they are in the trash or not.
func (d directory) eraseVolumes(selected func(place) bool) error {
	for _, sub := range []string{"", trashDir} {
		list, err := d.list(sub, "")
		if err != nil {
			return err
		}
		for _, p := range list {
			if !selected(p) {
				continue
			}
			if err := errors.Join(erase(p.removed(), nil), p.condemn(d.join(sub, p.name)), erase(p.removed(), nil)); err != nil {
				return err
			}
		}
	}
	return errors.Join(d.eraseAll(newPrefix, nil), d.eraseAll(removedPrefix, nil))
}

// unmark removes the files next to the volumes, of which there are none any more.
func (d directory) unmark() (err error) {
	for _, sub := range []string{recordsDir, trashDir} {
		files, _ := filepath.Glob(d.join(sub, "*.json*")) // the pattern is valid
		for _, file := range append(files, d.join(sub, clockFile)) {
			err = errors.Join(err, atomicfile.Remove(file))
		}
		_ = unix.Rmdir(d.join(sub)) // it stays if it has other files
	}
	return errors.Join(err, atomicfile.Remove(d.join(markFile)))
}

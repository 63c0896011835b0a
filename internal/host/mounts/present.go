package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// MissingError is returned for a path whose disk is missing. Its text is one sentence that says what to do.
type MissingError struct {
	Path string
	// Point is the mount point, or the target of Link.
	Point string
	// Source is the file that says that Point is a mount point. Link is a symbolic link that leads nowhere. One of
	// them is set.
	Source, Link string
}

func (e *MissingError) Error() string {
	if e.Link != "" {
		return fmt.Sprintf("%s is a link to %s, which does not exist: mount its disk, or create it", e.Link, e.Point)
	}
	forget := "remove it from " + e.Source
	if e.Source == notePath(e.Point) || filepath.Ext(e.Source) == ".mount" {
		forget = "remove " + e.Source
	}
	return fmt.Sprintf("the disk for %s is not mounted at %s: mount it or, if it is gone for good, %s", e.Path, e.Point, forget)
}

// CheckPresent returns a MissingError if writing to one of the paths, which need not exist, would write to another disk than the
// intended one: if it leads through a symbolic link without a target, or through a mount point at which nothing is
// mounted. Mount points are those in /etc/fstab, those of the administrator's systemd mount units, and those that
// Remember has seen. It triggers automounts on the way, and touches no other mount.
func CheckPresent(paths ...string) error {
	b := newBox("/etc", list)
	for _, path := range paths {
		if err := b.check(path); err != nil {
			return err
		}
	}
	return nil
}

func list() ([]*mountinfo.Info, error) {
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("list mounts: %w", err)
	}
	return all, nil
}

// box has the mounts that should exist, and those that do.
type box struct {
	declared []declaration
	mounted  func() ([]*mountinfo.Info, error)
}

func (b box) check(path string) error {
	dirs, broken := trace(path)
	for _, dir := range dirs {
		i := slices.IndexFunc(b.declared, func(d declaration) bool { return d.point == dir })
		d := declaration{source: notePath(dir)}
		if i >= 0 {
			d = b.declared[i]
		} else if !hasNote(dir) {
			continue
		}
		if is, err := b.isMounted(dir); err != nil {
			return err
		} else if !is {
			return &MissingError{Path: path, Point: dir, Source: d.source}
		}
		if d.bind == "" {
			continue
		}
		// `mount -a` also binds the empty directory below a missing disk.
		others := box{slices.Delete(slices.Clone(b.declared), i, i+1), b.mounted}
		if err := others.check(d.bind); err != nil {
			return err
		}
	}
	if broken != nil {
		broken.Path = path
		return broken
	}
	return nil
}

func (b box) isMounted(dir string) (bool, error) {
	if f, err := os.Open(dir + "/."); err == nil { // for an automount
		f.Close()
	}
	all, err := b.mounted()
	return slices.ContainsFunc(all, func(m *mountinfo.Info) bool { return m.Mountpoint == dir && m.FSType != "autofs" }), err
}

// maxLinks is the kernel's limit of symbolic links in a path.
const maxLinks = 40

// trace returns everything that path leads through, whether it exists or not, with links resolved. The last one is
// path itself. broken describes the first link without a target.
func trace(path string) (dirs []string, broken *MissingError) {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	at, rest := "/", strings.Split(path, "/")
	for links := 0; len(rest) > 0; {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]
		target, err := os.Readlink(next)
		if err != nil || links == maxLinks {
			if at = next; at != "/" {
				dirs = append(dirs, at)
			}
			continue
		}
		links++
		if _, err := os.Stat(next); broken == nil && errors.Is(err, fs.ErrNotExist) {
			broken = &MissingError{Link: next, Point: target}
		}
		if rest = append(strings.Split(target, "/"), rest...); filepath.IsAbs(target) {
			at = "/"
		}
	}
	return dirs, broken
}

// Package restorer makes a directory equal to a tree in a restic repository, and writes only what differs. The tree may
// come from a hostile node: nothing is written outside of the directory, and no link is followed. That also holds if a
// container replaces entries meanwhile, as it can next to a folder in a shared tree. The content is then not that of the tree.
package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skiff/internal/files/rmtree"
	"skiff/internal/programs/backup/xattr"
	"skiff/internal/restic"
)

// Options configure Restore.
type Options struct {
	// Base is the tree that the directory had, before any attempts to restore the present one. If it is zero, the content
	// of existing files is compared.
	Base restic.ID
	// Progress is called with what has been restored since the last call, by several goroutines. An error ends the restore.
	Progress func(files, bytes int64) error
}

type restorer struct {
	Options
	blobs *restic.Blobs
	root  *os.File
	// buffers bounds the blobs in memory.
	buffers chan *restic.Buffer
	// links has the files with several names, until all of them are seen.
	links map[[2]uint64]*hardLink
	// exhaustive also visits the directories that have not changed.
	exhaustive     bool
	lostAttributes atomic.Bool
}

type hardLink struct {
	path string
	left uint64
}

// Restore makes dir, which exists, equal to the restic.Root of a tree, durably. lostAttributes is true if its file system
// does not support some extended attributes.
func Restore(ctx context.Context, blobs *restic.Blobs, tree restic.ID, dir string, o Options) (lostAttributes bool, err error) {
	n, err := blobs.Lookup(ctx, tree, "")
	if err != nil {
		return false, err
	}
	if n.Type != restic.Dir {
		return false, errors.New("the backup is not that of a directory")
	}
	old, err := blobs.Lookup(ctx, o.Base, "")
	if err != nil {
		old = &restic.Node{}
	}
	r := &restorer{Options: o, blobs: blobs, buffers: make(chan *restic.Buffer, restic.Readers), links: map[[2]uint64]*hardLink{}}
	for range restic.Readers {
		r.buffers <- &restic.Buffer{}
	}
	if r.root, err = openAt(unix.AT_FDCWD, dir, unix.O_DIRECTORY); err != nil {
		return false, err
	}
	defer r.root.Close()
	top := place{dir: r.root, name: ".", path: "."}
	if err = r.directory(ctx, top, n, old); err == nil && len(r.links) > 0 && old.Type != "" {
		clear(r.links) // their other names are in directories that have not changed
		r.exhaustive = true
		err = r.directory(ctx, top, n, n)
	}
	if err != nil {
		return false, err
	}
	return r.lostAttributes.Load(), unix.Syncfs(int(r.root.Fd()))
}

// place is an entry of an open directory. path is relative to the root, and leads through restored directories only.
type place struct {
	dir        *os.File
	name, path string
	// vacant is true if there is known to be no such entry.
	vacant bool
}

func (p place) at() int          { return int(p.dir.Fd()) }
func (p place) procPath() string { return fmt.Sprintf("/proc/self/fd/%d/%s", p.at(), p.name) }

func (p place) stat() (st unix.Stat_t) {
	if !p.vacant {
		_ = unix.Fstatat(p.at(), p.name, &st, unix.AT_SYMLINK_NOFOLLOW) // then it has no type, and is replaced
	}
	return st
}

func (p place) vacate() error {
	if p.vacant {
		return nil
	}
	return rmtree.Remove(p.procPath())
}

// use calls f with a path that leads to the entry itself, whatever replaces it later. It fails if accept does not like the
// entry's type.
func (p place) use(accept func(kind uint32) bool, f func(path string) error) error {
	entry, err := openAt(p.at(), p.name, unix.O_PATH)
	if err != nil {
		return err
	}
	defer entry.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(entry.Fd()), &st); err != nil || !accept(st.Mode&unix.S_IFMT) {
		return cmp.Or(err, errReplaced)
	}
	return f(fmt.Sprint("/proc/self/fd/", entry.Fd()))
}

var errReplaced = errors.New("another program has replaced it")

// find returns the place of a path that has been restored. The caller closes its directory.
func (r *restorer) find(name string) (place, error) {
	dir, err := openAt(int(r.root.Fd()), ".", unix.O_PATH)
	for step := range strings.SplitSeq(path.Dir(name), "/") {
		if outer := dir; err == nil {
			dir, err = openAt(int(outer.Fd()), step, unix.O_PATH|unix.O_DIRECTORY)
			outer.Close()
		}
	}
	return place{dir: dir, name: path.Base(name), path: name}, err
}

func (p place) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("restore %.200q: %w", p.path, err)
}

func openAt(at int, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(at, name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (r *restorer) directory(ctx context.Context, p place, n, old *restic.Node) error {
	if strings.Count(p.path, "/") > restic.MaxDepth {
		return p.wrap(restic.ErrTooDeep)
	}
	if p.stat().Mode&unix.S_IFMT != unix.S_IFDIR {
		if err := cmp.Or(p.vacate(), unix.Mkdirat(p.at(), p.name, 0o700)); err != nil {
			return p.wrap(err)
		}
		old = &restic.Node{}
	}
	dir, err := openAt(p.at(), p.name, unix.O_DIRECTORY)
	if err != nil {
		return p.wrap(err)
	}
	defer dir.Close()
	if err := r.entries(ctx, dir, p.path, n.Subtree, old.Subtree); err != nil {
		return err
	}
	return p.wrap(r.setMetadata(p, n))
}

// entries restores the content of a directory. Regular files are written in the background.
func (r *restorer) entries(ctx context.Context, dir *os.File, dirPath string, tree, oldTree restic.ID) error {
	present, err := dir.Readdirnames(0)
	if err != nil {
		return err
	}
	slices.Sort(present)
	kept := make([]bool, len(present))
	oldNodes, _ := r.blobs.OpenTree(ctx, oldTree) // without it, files are compared
	var files errgroup.Group
	files.SetLimit(restic.Readers)
	var failed atomic.Bool
	err = r.blobs.EachNode(ctx, tree, func(n *restic.Node) error {
		i, exists := slices.BinarySearch(present, n.Name)
		p, old := place{dir, n.Name, path.Join(dirPath, n.Name), !exists}, &restic.Node{}
		if exists {
			kept[i], old = true, oldNodes.Find(n.Name)
		}
		switch same := reflect.DeepEqual(n, old); {
		case failed.Load():
			return context.Canceled
		case n.Type == restic.Dir && (!same || r.exhaustive):
			return cmp.Or(r.Progress(0, 0), r.directory(ctx, p, n, old))
		case n.Type == restic.File && n.Links > 1:
			return p.wrap(r.linkedFile(ctx, p, n, same))
		case same:
			return nil
		case n.Type != restic.File:
			return p.wrap(r.special(p, n))
		}
		files.Go(func() error {
			err := r.file(ctx, p, n, old)
			failed.CompareAndSwap(false, err != nil)
			return p.wrap(err)
		})
		return nil
	})
	err = cmp.Or(files.Wait(), err)
	for i := 0; err == nil && i < len(present); i++ {
		if !kept[i] {
			err = place{dir: dir, name: present[i]}.vacate()
		}
	}
	return err
}

// linkedFile restores one of the names of a file. same is true if it has the right content.
func (r *restorer) linkedFile(ctx context.Context, p place, n *restic.Node, same bool) error {
	key := [2]uint64{n.DeviceID, n.Inode}
	first := r.links[key]
	if first == nil {
		if r.links[key] = (&hardLink{p.path, n.Links - 1}); same {
			return nil
		}
		return r.file(ctx, p, n, &restic.Node{})
	}
	if first.left--; first.left == 0 {
		delete(r.links, key)
	}
	other, err := r.find(first.path)
	if err != nil {
		return err
	}
	defer other.dir.Close()
	if p.stat().Ino == other.stat().Ino && !p.vacant {
		return nil
	}
	return cmp.Or(p.vacate(), unix.Linkat(other.at(), other.name, p.at(), p.name, 0), r.Progress(1, n.Size))
}

func (r *restorer) special(p place, n *restic.Node) error {
	err := p.vacate()
	switch kind := map[string]uint32{restic.FIFO: unix.S_IFIFO, restic.BlockDevice: unix.S_IFBLK, restic.CharDevice: unix.S_IFCHR}[n.Type]; {
	case err != nil:
	case n.Type == restic.Symlink:
		err = unix.Symlinkat(n.LinkTarget, p.at(), p.name)
	case kind != 0:
		err = unix.Mknodat(p.at(), p.name, kind, int(n.Device))
	default:
		return nil // a socket
	}
	if err != nil {
		return err
	}
	return cmp.Or(r.setMetadata(p, n), r.Progress(1, 0))
}

// setMetadata begins with the owner, because changing that drops capabilities and the setuid bit.
func (r *restorer) setMetadata(p place, n *restic.Node) error {
	if err := unix.Fchownat(p.at(), p.name, int(n.UID), int(n.GID), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	lost, err := xattr.Replace(p.procPath(), n.Attributes)
	if r.lostAttributes.CompareAndSwap(false, lost); err == nil && n.Type != restic.Symlink {
		err = p.use(func(kind uint32) bool { return kind != unix.S_IFLNK }, func(path string) error { return unix.Chmod(path, n.Permissions()) })
	}
	accessed, _ := unix.TimeToTimespec(n.AccessTime) // 1970 if a box with 32 bits cannot express it
	modified, _ := unix.TimeToTimespec(n.ModTime)
	return cmp.Or(err, unix.UtimesNanoAt(p.at(), p.name, []unix.Timespec{accessed, modified}, unix.AT_SYMLINK_NOFOLLOW))
}

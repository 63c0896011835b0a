// Package archiver saves a directory in a restic repository, while pods may change it. It never follows links, and
// opens nothing but directories and regular files.
//
//	a := archiver.New(writer, polynomial)
//	first, err := a.Pass(ctx, dir, lastBackup)   // while the application runs
//	last, err := a.Pass(ctx, dir, first.Base)    // while it is frozen: only what has changed
package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/restic/chunker"
	"golang.org/x/sys/unix"

	"skiff/internal/files/podfile"
	"skiff/internal/restic"
)

// Base is the result of an earlier pass over the same directory.
type Base struct {
	Tree restic.ID
	// Settled is what Settle has returned before that pass.
	Settled time.Time
}

// Totals describe a pass.
type Totals struct {
	Files, Bytes int64
	// Changed is the number of entries that were not known to be as in the Base, and Read their size.
	Changed, Read int64
}

// Archiver makes passes over a directory, one at a time.
type Archiver struct {
	// Reading is called with the number of bytes before they are read. It may wait.
	Reading func(ctx context.Context, n int) error
	// Progress is called with the totals so far.
	Progress func(Totals)
	// CloneDir, if set, is a directory in which Pass makes instant copies of large files instead of reading them, if the file
	// system has reflinks. Complete must then be called.
	CloneDir string

	w          *restic.Writer
	polynomial chunker.Pol
	buf        []byte
	// zeros is the blob for holes, once it is saved.
	zeros  restic.ID
	leaves map[restic.ID]fingerprint

	settled time.Time
	device  uint64
	totals  Totals
	clones  []clone
}

// New returns an Archiver.
func New(w *restic.Writer, polynomial chunker.Pol) *Archiver {
	return &Archiver{
		w: w, polynomial: polynomial, buf: make([]byte, maxChunk), leaves: map[restic.ID]fingerprint{},
		Reading: func(ctx context.Context, _ int) error { return context.Cause(ctx) }, Progress: func(Totals) {},
	}
}

// Settle returns a time such that a file with an earlier ctime cannot change without getting another one. Two things
// are in the way: the kernel's coarse clock, and mapped pages that are dirty already, which take further writes unnoticed.
func Settle(dir string) (time.Time, error) {
	d, err := openDir(unix.AT_FDCWD, dir)
	if err != nil {
		return time.Time{}, err
	}
	defer d.Close()
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil {
		return time.Time{}, err
	}
	if unix.Syncfs(int(d.Fd())) != nil { // a disk that is failing needs its backup most
		return time.Time{}, nil
	}
	return time.Unix(now.Unix()), nil
}

// Pass saves dir as the restic.Root of a tree. It only reads the files that have changed since base, which may be zero.
// The caller flushes the writer.
func (a *Archiver) Pass(ctx context.Context, dir string, base Base) (restic.ID, Totals, error) {
	d, err := openDir(unix.AT_FDCWD, dir)
	if err != nil {
		return restic.ID{}, Totals{}, err
	}
	defer d.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(d.Fd()), &st); err != nil {
		return restic.ID{}, Totals{}, err
	}
	a.settled, a.device, a.totals = base.Settled, uint64(st.Dev), Totals{}
	old := a.openOld(ctx, base.Tree)
	n, err := a.entry(ctx, d, ".", old.Find(restic.Root), []string{restic.Root})
	if err != nil {
		return restic.ID{}, Totals{}, err
	}
	tree, err := a.saveRoot(n)
	return tree, a.totals, err
}

func (a *Archiver) saveRoot(n restic.Node) (restic.ID, error) {
	n.Name = restic.Root
	t := a.w.NewTree()
	if err := t.Add(n); err != nil {
		return restic.ID{}, err
	}
	return t.Save()
}

// openOld returns an empty tree if id is zero or cannot be read. Then all files are read again.
func (a *Archiver) openOld(ctx context.Context, id restic.ID) (t restic.TreeReader) {
	if !id.IsZero() {
		t, _ = a.w.OpenTree(ctx, id)
	}
	return t
}

// errGone is returned for an entry that was removed or replaced while it was visited. That has changed its
// directory, so the next pass finds what is there now.
var errGone = errors.New("the file has disappeared")

// failure returns the error for something that has failed with the file at path.
func failure(path []string, err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) || errors.Is(err, podfile.ErrIrregular) {
		return errGone
	}
	return fmt.Errorf("read %.200q: %w", "/"+strings.Join(path[1:], "/"), err)
}

// entry saves an entry of a directory. The node has no type for a socket.
func (a *Archiver) entry(ctx context.Context, dir *os.File, name string, old *restic.Node, path []string) (n restic.Node, err error) {
	var st unix.Stat_t
	if err := unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return n, failure(path, err)
	}
	if n = a.describe(name, &st); n.Type == "" {
		return n, nil
	}
	same := a.isUnchanged(&n, old)
	if !same {
		a.totals.Changed++
	}
	switch {
	case same:
		n.Attributes, n.LinkTarget, n.Content = old.Attributes, old.LinkTarget, old.Content
		a.totals.Bytes += n.Size
	case n.Type == restic.File:
		n, err = a.file(ctx, dir, name, old, path)
	default:
		if err := readMetadata(dir, &n); err != nil {
			return n, failure(path, err)
		}
	}
	if n.Type == restic.Dir {
		n.Subtree, err = a.directory(ctx, dir, name, old.Subtree, path)
	} else {
		a.totals.Files++
	}
	a.Progress(a.totals)
	return n, cmp.Or(err, context.Cause(ctx))
}

func (a *Archiver) isSettled(n *restic.Node) bool {
	changed := n.ChangeTime
	if changed.Nanosecond() == 0 { // a file system with coarse times
		changed = changed.Add(2 * time.Second)
	}
	return changed.Before(a.settled)
}

func (a *Archiver) isUnchanged(n, old *restic.Node) bool {
	return n.Type == old.Type && n.Inode == old.Inode && n.Size == old.Size && n.ModTime.Equal(old.ModTime) &&
		n.ChangeTime.Equal(old.ChangeTime) && a.isSettled(n) &&
		!slices.ContainsFunc(old.Content, func(id restic.ID) bool { return !a.w.Has(restic.Handle{ID: id, Type: restic.Data}) })
}

func (a *Archiver) directory(ctx context.Context, parent *os.File, name string, oldTree restic.ID, path []string) (restic.ID, error) {
	if len(path) > restic.MaxDepth {
		return restic.ID{}, failure(path, restic.ErrTooDeep)
	}
	dir, err := openDir(int(parent.Fd()), name)
	if err != nil {
		return restic.ID{}, failure(path, err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return restic.ID{}, failure(path, err)
	}
	if slices.Sort(names); a.skipLeaf(dir, names, oldTree) {
		return oldTree, nil
	}
	var saved fingerprint
	old, tree := a.openOld(ctx, oldTree), a.w.NewTree()
	for _, name := range slices.Compact(names) { // a name can come twice if it is replaced meanwhile
		n, err := a.entry(ctx, dir, name, old.Find(name), append(path, name))
		if err == nil && n.Type != "" {
			saved.add(&n)
			err = tree.Add(n)
		}
		if errors.Is(err, errGone) {
			a.totals.Changed++
		} else if err != nil {
			return restic.ID{}, err
		}
	}
	id, err := tree.Save()
	if len(names) >= minLeaf && len(a.leaves) < maxLeaves {
		a.leaves[id] = saved
	}
	return id, err
}

func openDir(at int, name string) (*os.File, error) {
	flags := unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC
	if at != unix.AT_FDCWD { // the administrator may have replaced the volume itself by a link
		flags |= unix.O_NOFOLLOW
	}
	fd, err := unix.Openat(at, name, flags, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

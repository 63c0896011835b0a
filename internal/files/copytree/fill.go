package copytree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"skiff/internal/files/rmtree"
)

// Directories in the target of Fill: the copy while it is made, and when it is complete.
const (
	filling = ".skiff-filling"
	filled  = ".skiff-filled"
)

// Entries of these directories: the files, and a link to markText.
const (
	staged   = "files"
	mark     = "mark"
	markText = "made by Skiff"
)

// fills has the targets that are being filled, because several pods may share one. Its values are closed afterwards.
var fills sync.Map

// NeedsFill reports whether a directory is empty, or a Fill of it was interrupted.
func NeedsFill(target string) (bool, error) {
	dir, err := os.OpenFile(target, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if errors.Is(err, unix.ENOTDIR) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer dir.Close()
	return needsFill(dir)
}

func needsFill(dir *os.File) (bool, error) {
	if isFilled(dir) {
		return true, nil
	}
	names, err := dir.Readdirnames(3)
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	return !slices.ContainsFunc(names, func(name string) bool { return name != filling && name != "lost+found" }), err
}

func isFilled(to *os.File) bool {
	dir := openStage(to, filled)
	if dir != nil {
		dir.Close()
	}
	return dir != nil
}

// Fill is like Copy if NeedsFill is true, and otherwise does nothing. After a power cut, it completes its work. It never
// replaces a file, and keeps the owner and the mode of a target that somebody has given to another user than root.
// The source may be hostile, so devices, file capabilities, and the setuid and setgid bits of files are left out.
func Fill(ctx context.Context, source, target string) error {
	from, err := openDir(unix.AT_FDCWD, source)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := os.OpenFile(target, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer to.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(to.Fd()), &st); err != nil {
		return err
	}
	defer lock(inode{st.Dev, st.Ino})()
	if needed, err := needsFill(to); err != nil || !needed {
		return err
	}
	c := &copier{ctx: ctx, links: map[inode]*os.File{}, unprivileged: true}
	defer c.closeLinks()
	// A volume that stays empty is filled at each start, while other pods may watch it.
	if _, err := from.Readdirnames(1); !errors.Is(err, io.EOF) && !isFilled(to) {
		if err := c.stage(from, to); err != nil {
			return err
		}
	}
	if st.Uid == 0 && st.Gid == 0 {
		if err := c.copyAttributes(from, to); err != nil {
			return err
		}
	}
	return publish(to)
}

func lock(key inode) (unlock func()) {
	for done := make(chan struct{}); ; {
		other, busy := fills.LoadOrStore(key, done)
		if !busy {
			return func() { fills.Delete(key); close(done) }
		}
		<-other.(chan struct{})
	}
}

// stage makes a complete copy in the directory filled.
func (c *copier) stage(from, to *os.File) error {
	at := int(to.Fd())
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if old := openStage(to, filling); old != nil {
		defer old.Close()
		if err := clearStage(old); err != nil {
			return err
		}
	}
	if err := unix.Mkdirat(at, filling, 0o700); err != nil && !errors.Is(err, unix.EEXIST) {
		return err
	}
	dir, err := openDir(at, filling)
	if err != nil {
		return err
	}
	defer dir.Close()
	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s has files that are not from an image: remove it", filling)
	}
	if err := errors.Join(unix.Symlinkat(markText, int(dir.Fd()), mark), unix.Mkdirat(int(dir.Fd()), staged, 0o700)); err != nil {
		return err
	}
	files, err := openDir(int(dir.Fd()), staged)
	if err != nil {
		return err
	}
	defer files.Close()
	if err := c.directory(from, files, 0); err != nil {
		return err
	}
	if err := unix.Syncfs(at); err != nil {
		return err
	}
	return unix.Renameat(at, filling, at, filled)
}

// openStage returns the directory filling or filled, nil unless Fill has made it. A pod can give these names to anything
// in its volume, also to what it cannot open, but it cannot make a link that belongs to root.
func openStage(to *os.File, name string) *os.File {
	dir, err := openDir(int(to.Fd()), name)
	if err != nil {
		return nil
	}
	if link, err := openAt(int(dir.Fd()), mark, unix.O_PATH, 0); err == nil {
		defer link.Close()
		var st unix.Stat_t
		text := make([]byte, len(markText)+1)
		n, err := unix.Readlinkat(int(link.Fd()), "", text)
		if err == nil && string(text[:n]) == markText && unix.Fstat(int(link.Fd()), &st) == nil && int(st.Uid) == os.Geteuid() {
			return dir
		}
	}
	dir.Close()
	return nil
}

func clearStage(dir *os.File) error {
	if err := rmtree.Remove("/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) + "/" + staged); err != nil {
		return err
	}
	return unix.Unlinkat(int(dir.Fd()), mark, 0)
}

// publish moves the files in the directory filled up.
func publish(to *os.File) error {
	dir := openStage(to, filled)
	if dir == nil {
		return nil
	}
	defer dir.Close()
	if err := moveUp(dir, to); err != nil {
		return err
	}
	if err := clearStage(dir); err != nil {
		return err
	}
	return unix.Unlinkat(int(to.Fd()), filled, unix.AT_REMOVEDIR)
}

func moveUp(dir, to *os.File) error {
	files, err := openDir(int(dir.Fd()), staged)
	if errors.Is(err, unix.ENOENT) {
		return nil
	} else if err != nil {
		return err
	}
	defer files.Close()
	names, err := files.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		// NFS has no RENAME_NOREPLACE.
		if err := unix.Fstatat(int(to.Fd()), name, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW); errors.Is(err, unix.ENOENT) {
			if err := unix.Renameat(int(files.Fd()), name, int(to.Fd()), name); err != nil {
				return &os.PathError{Op: "rename", Path: name, Err: err}
			}
		}
	}
	return nil
}

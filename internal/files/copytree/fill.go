package copytree

import (
	"context"
	"errors"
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
	if isDir(dir, filled) {
		return true, nil
	}
	names, err := dir.Readdirnames(3)
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	return !slices.ContainsFunc(names, func(name string) bool { return name != filling && name != "lost+found" }), err
}

func isDir(dir *os.File, name string) bool {
	var st unix.Stat_t
	return unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR
}

// Fill is like Copy if NeedsFill is true, and otherwise does nothing. After a power cut, it completes its work. It never
// replaces a file, and keeps the owner and the mode of a target that somebody has given to another user than root.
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
	// A volume that stays empty is filled at each start, while other pods may watch it.
	if _, err := from.Readdirnames(1); !errors.Is(err, io.EOF) && !isDir(to, filled) {
		if err := stage(ctx, from, to); err != nil {
			return err
		}
	}
	if st.Uid == 0 && st.Gid == 0 {
		if err := copyAttributes(from, to); err != nil {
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
func stage(ctx context.Context, from, to *os.File) error {
	at := int(to.Fd())
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := rmtree.Remove("/proc/self/fd/" + strconv.Itoa(at) + "/" + filling); err != nil {
		return err
	}
	if err := unix.Mkdirat(at, filling, 0o700); err != nil {
		return err
	}
	dir, err := openDir(at, filling)
	if err != nil {
		return err
	}
	defer dir.Close()
	c := &copier{ctx: ctx, links: map[inode]*os.File{}}
	defer c.closeLinks()
	if err := c.directory(from, dir, 0); err != nil {
		return err
	}
	if err := unix.Syncfs(at); err != nil {
		return err
	}
	return unix.Renameat(at, filling, at, filled)
}

// publish moves the entries of the directory filled up.
func publish(to *os.File) error {
	at := int(to.Fd())
	dir, err := openDir(at, filled)
	if errors.Is(err, unix.ENOENT) {
		return nil
	} else if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		// NFS has no RENAME_NOREPLACE.
		if err := unix.Fstatat(at, name, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW); errors.Is(err, unix.ENOENT) {
			if err := unix.Renameat(int(dir.Fd()), name, at, name); err != nil {
				return &os.PathError{Op: "rename", Path: name, Err: err}
			}
		}
	}
	return rmtree.Remove("/proc/self/fd/" + strconv.Itoa(at) + "/" + filled)
}

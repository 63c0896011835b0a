// Package copytree copies the files of a volume. Pods may change the volume at the same time: links that
// they place in it are copied and never followed. Where the file system supports it, files share their
// content until one of them changes.
//
//	err := copytree.Copy(ctx, source, target)
package copytree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"skiff/internal/files/podfile"
)

// maxDepth limits the levels of directories, because two files are open for each of them.
const maxDepth = 200

// Copy copies everything in the directory source into the empty directory target, with owners, modes,
// times, extended attributes and hard links. It skips sockets. The copy is on disk when Copy returns.
func Copy(ctx context.Context, source, target string) error {
	from, err := openDir(unix.AT_FDCWD, source)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := openDir(unix.AT_FDCWD, target)
	if err != nil {
		return err
	}
	defer to.Close()
	c := &copier{ctx: ctx, links: map[inode]*os.File{}}
	defer c.closeLinks()
	if err := c.directory(from, to, 0); err != nil {
		return err
	}
	return unix.Syncfs(int(to.Fd()))
}

type inode struct{ dev, ino uint64 }

type copier struct {
	ctx context.Context
	// links has the copies of files with several hard links, opened with O_PATH.
	links map[inode]*os.File
	// unprivileged leaves out what would give rights to whoever can reach the copy.
	unprivileged bool
}

// maxLinks limits the files that are kept open. Further hard links become separate files.
const maxLinks = 256

func (c *copier) closeLinks() {
	for _, f := range c.links {
		f.Close()
	}
}

// directory copies the content of an open directory, and then its attributes.
func (c *copier) directory(from, to *os.File, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("%s: more than %d levels of directories", from.Name(), maxDepth)
	}
	for {
		names, err := from.Readdirnames(1024)
		for _, name := range names {
			if err := c.ctx.Err(); err != nil {
				return err
			}
			if err := c.entry(from, to, name, depth); err != nil && !errors.Is(err, unix.ENOENT) { // a pod may have removed it
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	return c.copyAttributes(from, to)
}

// entry copies an entry of a directory.
func (c *copier) entry(from, to *os.File, name string, depth int) error {
	var st unix.Stat_t
	if err := unix.Fstatat(int(from.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	at := int(to.Fd())
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return c.child(from, to, name, depth)
	case unix.S_IFREG:
		return c.file(from, to, name, &st)
	case unix.S_IFLNK:
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(int(from.Fd()), name, target)
		if err != nil {
			return err
		}
		if err := unix.Symlinkat(string(target[:n]), at, name); err != nil {
			return err
		}
	case unix.S_IFSOCK:
		return nil
	default: // devices and named pipes
		if c.unprivileged && st.Mode&unix.S_IFMT != unix.S_IFIFO {
			return nil
		}
		if err := unix.Mknodat(at, name, st.Mode, int(st.Rdev)); err != nil {
			return err
		}
	}
	if err := unix.Fchownat(at, name, int(st.Uid), int(st.Gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	return unix.UtimesNanoAt(at, name, []unix.Timespec{st.Atim, st.Mtim}, unix.AT_SYMLINK_NOFOLLOW)
}

func (c *copier) child(from, to *os.File, name string, depth int) error {
	source, err := openDir(int(from.Fd()), name)
	if err != nil {
		return err
	}
	defer source.Close()
	if err := unix.Mkdirat(int(to.Fd()), name, 0o700); err != nil {
		return err
	}
	target, err := openDir(int(to.Fd()), name)
	if err != nil {
		return err
	}
	defer target.Close()
	return c.directory(source, target, depth+1)
}

func (c *copier) file(from, to *os.File, name string, st *unix.Stat_t) error {
	key := inode{st.Dev, st.Ino}
	if first := c.links[key]; first != nil {
		return unix.Linkat(int(first.Fd()), "", int(to.Fd()), name, unix.AT_EMPTY_PATH)
	}
	source, err := podfile.OpenEntry(from, name)
	if errors.Is(err, podfile.ErrIrregular) {
		return nil // a pod has just replaced it
	}
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := openAt(int(to.Fd()), name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer target.Close()
	if err := c.content(source, target); err != nil {
		return err
	}
	if st.Nlink > 1 && len(c.links) < maxLinks {
		if link, err := openAt(int(to.Fd()), name, unix.O_PATH, 0); err == nil {
			c.links[key] = link
		}
	}
	return c.copyAttributes(source, target)
}

// content copies a file's data, and keeps its holes.
func (c *copier) content(source, target *os.File) error {
	if unix.IoctlFileClone(int(target.Fd()), int(source.Fd())) == nil {
		return nil
	}
	info, err := source.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	for at := int64(0); at < size; {
		start, err := source.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break // only a hole follows
		}
		if err != nil {
			return err
		}
		end, err := source.Seek(start, unix.SEEK_HOLE)
		if err != nil {
			return err
		}
		if at, err = c.extent(source, target, start, min(end, size)); err != nil {
			return err
		}
	}
	return target.Truncate(size)
}

// extent copies a part of a file. It returns where the next part begins.
func (c *copier) extent(source, target *os.File, start, end int64) (int64, error) {
	if _, err := source.Seek(start, io.SeekStart); err != nil {
		return 0, err
	}
	if _, err := target.Seek(start, io.SeekStart); err != nil {
		return 0, err
	}
	for start < end {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		n, err := io.CopyN(target, source, min(end-start, 64<<20))
		start += n
		if errors.Is(err, io.EOF) {
			return end, nil // the file was truncated in the meantime
		}
		if err != nil {
			return 0, err
		}
	}
	return end, nil
}

func openDir(at int, name string) (*os.File, error) {
	return openAt(at, name, unix.O_RDONLY|unix.O_DIRECTORY, 0)
}

func openAt(at int, name string, flags int, mode uint32) (*os.File, error) {
	fd, err := unix.Openat(at, name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, mode)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

package remote

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxDepth limits the levels of directories, each of which is kept open.
	maxDepth = 200
	// block is the size of holes, and what an entry is charged. The disk is measured after at most each stride.
	block, stride = 4096, 8 << 20
	// maxFileSize is that of ext4. Holes cost the sender nothing, and us their time.
	maxFileSize = 16 << 40
)

var errNoRoom = errors.New("this box's disk is nearly full: free some space")

// tally counts what was extracted.
type tally struct {
	// files are the names of regular files.
	files, bytes int64
	// devices were left out, and lostAttributes could not be set.
	devices, lostAttributes int
}

// extractor unpacks an archive from a source that may be hostile.
//
// An entry is only ever created, never opened, and only in one of the open directories: those from the root to the
// previous entry, which the extractor has made itself. So no path or link leads anywhere else. tar writes its entries in
// such an order.
type extractor struct {
	ctx  context.Context
	root *os.Root
	open []openDir
	// room returns the bytes that may still be written, and credit those until it is asked again.
	room   func() (int64, error)
	credit int64
	buffer []byte
	tally
}

// openDir is a directory that gets its attributes when it is complete.
type openDir struct {
	*os.File
	name   string
	header *tar.Header
}

// extract unpacks a tar archive into an empty directory.
func extract(ctx context.Context, r io.Reader, dir string, room func() (int64, error)) (tally, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return tally{}, err
	}
	defer root.Close()
	top, err := root.Open(".")
	if err != nil {
		return tally{}, err
	}
	x := &extractor{ctx: ctx, root: root, open: []openDir{{File: top, name: "."}}, room: room, buffer: make([]byte, 256<<10)}
	defer func() {
		for _, d := range x.open {
			d.Close()
		}
	}()
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			err := x.leave("")
			return x.tally, err
		} else if err != nil {
			return x.tally, err
		}
		if err := x.entry(h, archive); err != nil {
			return x.tally, fmt.Errorf("%.200q: %w", h.Name, err)
		}
	}
}

// leave completes the open directories below the one with this name.
func (x *extractor) leave(name string) error {
	for len(x.open) > 0 && x.open[len(x.open)-1].name != name {
		d := x.open[len(x.open)-1]
		x.open = x.open[:len(x.open)-1]
		if err := errors.Join(x.setAttributes(d.File, d.header), d.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (x *extractor) entry(h *tar.Header, content io.Reader) error {
	if err := x.charge(block); err != nil {
		return err
	}
	name := path.Clean(h.Name)
	if name == "." && h.Typeflag == tar.TypeDir {
		x.open[0].header = h
		return nil
	}
	if err := x.leave(path.Dir(name)); err != nil {
		return err
	}
	switch {
	case len(x.open) == 0 || !filepath.IsLocal(name):
		return errors.New("it is not in a directory of the volume")
	case len(name) > unix.PathMax || len(x.open) > maxDepth:
		return errors.New("its path is too long")
	}
	at, base := int(x.open[len(x.open)-1].Fd()), path.Base(name)
	switch h.Typeflag {
	case tar.TypeDir:
		if err := unix.Mkdirat(at, base, 0o700); err != nil {
			return err
		}
		fd, err := unix.Openat(at, base, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err == nil {
			x.open = append(x.open, openDir{os.NewFile(uintptr(fd), name), name, h})
		}
		return err
	case tar.TypeReg, tar.TypeGNUSparse:
		return x.file(at, base, h, content)
	case tar.TypeLink:
		return x.link(h.Linkname, name)
	case tar.TypeSymlink:
		if err := unix.Symlinkat(h.Linkname, at, base); err != nil {
			return err
		}
	case tar.TypeFifo:
		if err := unix.Mkfifoat(at, base, 0o600); err != nil {
			return err
		}
		if err := unix.Fchmodat(at, base, uint32(h.Mode&0o777), 0); err != nil {
			return err
		}
	case tar.TypeChar, tar.TypeBlock:
		x.devices++
		return nil
	default:
		return fmt.Errorf("it has the unknown type %q", h.Typeflag)
	}
	if err := unix.Fchownat(at, base, h.Uid, h.Gid, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	return setTimes(at, base, h, unix.AT_SYMLINK_NOFOLLOW)
}

func (x *extractor) link(target, name string) error {
	info, err := x.root.Lstat(target)
	switch {
	case errors.Is(err, os.ErrNotExist) && x.devices > 0:
		x.devices++ // if it was a file, the checksums tell
		return nil
	case err != nil:
		return err
	case info.Mode().IsRegular():
		x.files++
	}
	return x.root.Link(target, name)
}

// file writes a regular file. Blocks of zeros become holes, also if the source's tar does not know of any.
func (x *extractor) file(at int, name string, h *tar.Header, content io.Reader) error {
	if h.Size > maxFileSize {
		return errors.New("it is too large")
	}
	fd, err := unix.Openat(at, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	for offset := int64(0); offset < h.Size; {
		chunk := x.buffer[:min(int64(len(x.buffer)), h.Size-offset)]
		if _, err := io.ReadFull(content, chunk); err != nil {
			return err
		}
		if err := x.write(f, chunk, offset); err != nil {
			return err
		}
		offset += int64(len(chunk))
	}
	if err := f.Truncate(h.Size); err != nil {
		return err
	}
	x.files++
	return errors.Join(x.setAttributes(f, h), f.Close())
}

var zeros [block]byte

func (x *extractor) write(f *os.File, chunk []byte, offset int64) error {
	isHole := func(at int) bool { return bytes.HasPrefix(zeros[:], chunk[at:min(at+block, len(chunk))]) }
	for start := 0; start < len(chunk); start += block {
		end := start
		for end < len(chunk) && !isHole(end) {
			end = min(end+block, len(chunk))
		}
		if end == start {
			continue
		}
		if err := x.charge(int64(end - start)); err != nil {
			return err
		}
		if _, err := f.WriteAt(chunk[start:end], offset+int64(start)); err != nil {
			return err
		}
		x.bytes += int64(end - start)
		start = end
	}
	return context.Cause(x.ctx)
}

func (x *extractor) charge(n int64) error {
	if x.credit < n {
		room, err := x.room()
		if err != nil {
			return err
		} else if room < n {
			return errNoRoom
		}
		x.credit = min(room, stride)
	}
	x.credit -= n
	return context.Cause(x.ctx)
}

// setAttributes sets owner, extended attributes, mode and times, in the order in which they do not undo one another.
func (x *extractor) setAttributes(f *os.File, h *tar.Header) error {
	if h == nil {
		return nil
	}
	fd := int(f.Fd())
	if err := unix.Fchown(fd, h.Uid, h.Gid); err != nil {
		return err
	}
	for key, value := range h.PAXRecords {
		// These are all that a pod could set by itself. The others belong to the node.
		name, ok := strings.CutPrefix(key, "SCHILY.xattr.")
		if ok && (strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "system.posix_acl_") || name == "security.capability") {
			if err := x.charge(int64(len(value))); err != nil {
				return err
			}
			if unix.Fsetxattr(fd, name, []byte(value), 0) != nil {
				x.lostAttributes++
			}
		}
	}
	if err := unix.Fchmod(fd, uint32(h.Mode&0o7777)); err != nil {
		return err
	}
	return setTimes(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), h, 0)
}

func setTimes(at int, name string, h *tar.Header, flags int) error {
	modified, err := unix.TimeToTimespec(h.ModTime)
	if err != nil { // beyond 2038, on 32 bits
		modified, _ = unix.TimeToTimespec(time.Unix(math.MaxInt32, 0))
	}
	return unix.UtimesNanoAt(at, name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, flags)
}

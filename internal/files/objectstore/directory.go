package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/mounts"
)

// Directory is a Store on this box. It is created with the first file, unless its disk is missing.
type Directory struct {
	Path string
	// Spare refuses large files in subdirectories when CheckRoom fails. The archives of a cluster, at the top, matter more.
	Spare bool
}

const (
	// smallFile is the size up to which Directory.Spare does not apply. Removing old backups needs such files.
	smallFile = 64 << 10
	// abandonedAfter is the time without a write after which a temporary file is left from a crash.
	abandonedAfter = 24 * time.Hour
)

// CheckRoom returns an error if the disk with dir has so little space that copies of data should leave it to the
// originals. By default, nodes evict pods somewhat later.
func CheckRoom(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	size, free := int64(st.Blocks)*int64(st.Bsize), int64(st.Bavail)*int64(st.Bsize)
	if free < min(size/7, 4<<30) || st.Ffree < min(st.Files/10, 100_000) {
		return fmt.Errorf("the disk with %s is almost full: its last %d MiB are left to others", dir, free>>20)
	}
	return nil
}

// URL implements Store.
func (d Directory) URL(name string) string { return filepath.Join(d.Path, name) }

// Put implements Store.
func (d Directory) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := mounts.CheckPresent(d.Path); err != nil {
		return err
	}
	if err := makeDir(filepath.Dir(d.URL(name))); err != nil {
		return err
	}
	var full error
	if d.Spare && strings.Contains(name, "/") {
		full = CheckRoom(d.Path)
	}
	return atomicfile.WriteStream(d.URL(name), 0o600, func(w io.Writer) error { return write(&fileWriter{ctx: ctx, w: w, full: full}) })
}

// makeDir is like os.MkdirAll, and survives a power cut.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

// fileWriter aborts a long write when its context ends, or if the disk is full.
type fileWriter struct {
	ctx     context.Context
	w       io.Writer
	full    error
	written int64
}

func (f *fileWriter) Write(b []byte) (int, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	if f.written += int64(len(b)); f.full != nil && f.written > smallFile {
		return 0, f.full
	}
	const step = 1 << 20 // the disk works while the rest arrives
	if file, ok := f.w.(*os.File); ok && f.written%step < int64(len(b)) {
		_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	}
	return f.w.Write(b)
}

// Open implements Store.
func (d Directory) Open(_ context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	f, err := os.Open(d.URL(name))
	if err != nil {
		return nil, err
	}
	if offset == 0 && length == 0 {
		return f, nil // it may be a pipe
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, cmp.Or(length, math.MaxInt64)), f}, nil
}

// List implements Store.
func (d Directory) List(_ context.Context, dir string, recursive bool) ([]File, error) {
	if err := mounts.CheckPresent(d.Path); err != nil {
		return nil, err
	}
	return appendFiles(nil, d.URL(dir), "", recursive)
}

func appendFiles(files []File, top, dir string, recursive bool) ([]File, error) {
	entries, err := os.ReadDir(filepath.Join(top, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		switch info, err := e.Info(); {
		case errors.Is(err, fs.ErrNotExist): // removed in the meantime
		case err != nil:
			return nil, err
		case e.IsDir() && recursive:
			if files, err = appendFiles(files, top, name, true); err != nil {
				return nil, err
			}
		case e.IsDir():
			files = append(files, File{Name: name, IsDir: true})
		case isTemporary(e.Name()) && time.Since(info.ModTime()) > abandonedAfter:
			_ = os.Remove(filepath.Join(top, name)) // or the next time
		case info.Mode().IsRegular():
			files = append(files, File{Name: name, Size: info.Size()})
		}
	}
	return files, nil
}

// isTemporary recognizes what atomicfile writes for a file that is named by its SHA-256.
func isTemporary(name string) bool {
	return len(name) > 66 && name[0] == '.' && name[65] == '.' && strings.Trim(name, ".0123456789abcdef") == ""
}

// Remove implements Store. It also removes an empty directory.
func (d Directory) Remove(_ context.Context, name string) error {
	return atomicfile.Remove(d.URL(name))
}

package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/mounts"
)

// directory stores archives in a directory, which is created with the first archive.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

// Put implements Storage.
func (d directory) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := mounts.CheckPresent(string(d)); err != nil {
		return err
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteStream(d.path(name), 0o600, func(w io.Writer) error { return write(contextWriter{ctx, w}) })
}

// contextWriter fails after its context has ended, which aborts a long write.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

// Write implements io.Writer.
func (c contextWriter) Write(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.w.Write(b)
}

// Open implements Storage.
func (d directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

// List implements Storage.
func (d directory) List(context.Context) ([]File, error) {
	if err := mounts.CheckPresent(string(d)); err != nil {
		return nil, err
	}
	all, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var files []File
	for _, e := range all {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed in the meantime
		}
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() {
			files = append(files, File{Name: e.Name(), Size: info.Size()})
		}
	}
	return files, nil
}

// Remove implements Storage.
func (d directory) Remove(_ context.Context, name string) error { return os.Remove(d.path(name)) }

// URL implements Storage.
func (d directory) URL(name string) string { return d.path(name) }

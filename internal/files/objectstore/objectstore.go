// Package objectstore keeps files that are written once: the archives of a cluster, and the repositories of volumes. A
// Store is a Directory, the Client of a Handler in another process, or the S3 bucket of package backup.
//
//	s := objectstore.Sub(objectstore.Directory{Path: "/mnt/nas"}, "volumes")
//	err := objectstore.Write(ctx, s, "config", data)
package objectstore

import (
	"context"
	"fmt"
	"io"
	"path"
)

// Store has files whose names are relative paths. The error for a missing file is fs.ErrNotExist.
type Store interface {
	// Put durably stores what write writes, either completely or not at all.
	Put(ctx context.Context, name string, write func(io.Writer) error) error
	// Open reads up to length bytes of a file from an offset. A length of 0 means the rest.
	Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	// List returns the files and directories in dir, which is "" for the top, or with recursive all files below it. They
	// are in any order, with names relative to dir. A missing directory is empty.
	List(ctx context.Context, dir string, recursive bool) ([]File, error)
	// Remove removes a file if it exists.
	Remove(ctx context.Context, name string) error
	// URL returns the location of a file for users.
	URL(name string) string
}

// File is an entry of a directory in a Store.
type File struct {
	Name string `json:"name"`
	// Size is in bytes.
	Size  int64 `json:"size"`
	IsDir bool  `json:"isDir,omitempty"`
}

// Write stores a file.
func Write(ctx context.Context, s Store, name string, data []byte) error {
	return s.Put(ctx, name, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Read returns the first limit bytes of a file, or all if it is shorter.
func Read(ctx context.Context, s Store, name string, limit int64) ([]byte, error) {
	r, err := s.Open(ctx, name, 0, 0)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, limit))
}

// ReadAt fills buf with a part of a file.
func ReadAt(ctx context.Context, s Store, name string, buf []byte, offset int64) error {
	r, err := s.Open(ctx, name, offset, int64(len(buf)))
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := io.ReadFull(r, buf); err != nil {
		return fmt.Errorf("read %s: %w", s.URL(name), err)
	}
	_, _ = r.Read(make([]byte, 1)) // at the end, a connection can be used again
	return nil
}

// Sub returns the store of a directory in s.
func Sub(s Store, dir string) Store { return sub{s, dir} }

type sub struct {
	parent Store
	dir    string
}

func (s sub) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	return s.parent.Put(ctx, path.Join(s.dir, name), write)
}

func (s sub) Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	return s.parent.Open(ctx, path.Join(s.dir, name), offset, length)
}

func (s sub) List(ctx context.Context, dir string, recursive bool) ([]File, error) {
	return s.parent.List(ctx, path.Join(s.dir, dir), recursive)
}

func (s sub) Remove(ctx context.Context, name string) error {
	return s.parent.Remove(ctx, path.Join(s.dir, name))
}

func (s sub) URL(name string) string { return s.parent.URL(path.Join(s.dir, name)) }

package upgrade

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/mounts"
	"skiff/internal/release"
)

// Archives is a server's data directory, as the place for the archives of releases.
type Archives string

func (d Archives) dir() string { return filepath.Join(string(d), "releases") }

// Path returns where an archive belongs.
func (d Archives) Path(a release.Archive) string { return filepath.Join(d.dir(), a.Version, a.Name()) }

// Open opens an archive. Users put files there, too, so it may not be genuine.
func (d Archives) Open(a release.Archive) (*os.File, error) {
	if err := a.Validate(); err != nil {
		return nil, err
	}
	return os.Open(d.Path(a))
}

// maxArchive limits the size of an archive, in bytes.
const maxArchive = 512 << 20

// Put stores an archive if it is complete, genuine, and the expected one.
func (d Archives) Put(a release.Archive, r io.Reader) error {
	if err := a.Validate(); err != nil {
		return err
	}
	dir := filepath.Dir(d.Path(a))
	if err := mounts.CheckPresent(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.WriteStream(d.Path(a), 0o600, func(f io.Writer) error {
		w := &sparingWriter{w: f, dir: dir}
		err := a.Read(io.TeeReader(io.LimitReader(r, maxArchive), w), io.Discard)
		return cmp.Or(w.err, err)
	})
}

// removeUpTo removes the archives of a version and of older ones; none for "".
func (d Archives) removeUpTo(version string) error {
	entries, _ := os.ReadDir(d.dir()) // usually, there is no such directory
	var errs []error
	for _, e := range entries {
		if !e.IsDir() || release.CheckVersion(e.Name()) != nil || release.Compare(e.Name(), version) > 0 {
			continue
		}
		dir := filepath.Join(d.dir(), e.Name())
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			if is, _ := filepath.Match("skiff-*.tar.gz*", strings.TrimPrefix(f.Name(), ".")); is { // or the draft of one
				errs = append(errs, os.Remove(filepath.Join(dir, f.Name())))
			}
		}
		_ = os.Remove(dir) // fails if it has files of the user
	}
	return errors.Join(errs...)
}

package snapshots

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/store/prealloc"
)

// spareNames are the files into which the next snapshots are written. With the newest snapshot, there are two files,
// which take turns. So a snapshot needs neither free blocks nor a free inode.
var spareNames = []string{"spare-0" + unfinished, "spare-1" + unfinished}

// Reserve makes sure that snapshots of up to size bytes can be written, again and again, even if the disk fills up.
// If the disk is full already, its error wraps syscall.ENOSPC or syscall.EDQUOT.
func (s *Store) Reserve(size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved, size = true, size+headerSize
	newest, err := s.newest()
	if err != nil {
		return err
	}
	first := s.reserveSpare(spareNames[0], size)
	if newest == "" {
		return cmp.Or(first, s.reserveSpare(spareNames[1], size))
	}
	return cmp.Or(first, prealloc.Grow(s.path(newest), size))
}

// isBusy reports whether a spare file is being written or read.
func (s *Store) isBusy(spare string) bool {
	return spare == s.writing || spare == spareNames[0] && s.readers[s.recycled] > 0
}

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }

// reserveSpare replaces a spare file that has been used, or is far too large, with an empty one, if the disk has room for
// both.
func (s *Store) reserveSpare(name string, size int64) error {
	if s.isBusy(name) {
		return nil
	}
	path := s.path(name)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s.createSpare(path, size)
	}
	if err != nil {
		return err
	}
	has := prealloc.Allocated(info)
	shrunk := has > 2*size // the state has, and others need the space
	if (info.Size() > 0 || shrunk) && s.createSpare(path, size) == nil {
		return nil
	}
	if shrunk { // only a file that gets shorter gives up blocks beyond its end
		return errors.Join(os.Truncate(path, has), os.Truncate(path, size))
	}
	return prealloc.Grow(path, size)
}

// createSpare creates or replaces the file at path. The old one keeps its space until the new one has its own.
func (s *Store) createSpare(path string, size int64) error {
	if err := prealloc.Check(s.dir, size); err != nil {
		return err
	}
	draft := s.path("spare-new" + unfinished)
	f, err := prealloc.OpenFile(draft, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("reserve space for snapshots: %w", err)
	}
	if err := errors.Join(f.Close(), prealloc.Grow(draft, size)); err != nil {
		return errors.Join(err, os.Remove(draft))
	}
	return os.Rename(draft, path)
}

// openSpare returns a file for a snapshot: a spare one if there is one, and else a new one.
func (s *Store) openSpare() (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range spareNames {
		if s.writing != "" || s.isBusy(name) {
			continue
		}
		if f, err := os.OpenFile(s.path(name), os.O_WRONLY, 0); err == nil {
			s.writing = name
			return f, nil
		}
	}
	return os.CreateTemp(s.dir, "*"+unfinished)
}

// giveBack disposes of the file of a snapshot that has failed. The caller holds s.mu.
func (s *Store) giveBack(path string) error {
	if filepath.Base(path) != s.writing {
		return os.Remove(path)
	}
	s.writing = ""
	return nil
}

// publish gives the complete snapshot at path its name. The caller holds s.mu.
func (s *Store) publish(path, name string) error {
	if filepath.Base(path) != s.writing {
		return os.Rename(path, s.path(name))
	}
	// If a snapshot with the same index exists, its space must not be lost.
	if s.writing == spareNames[0] && unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, s.path(name), unix.RENAME_EXCHANGE) == nil {
		s.recycled = name
	} else if err := os.Rename(path, s.path(name)); err != nil {
		return err
	}
	s.writing = ""
	return nil
}

// recycle makes an old snapshot, "" for none, the spare file, unless there is one. The caller holds s.mu.
func (s *Store) recycle(old string) {
	spare := s.path(spareNames[0])
	if _, err := os.Stat(spare); !errors.Is(err, fs.ErrNotExist) || s.writing != "" {
		return
	}
	// If both fail, Reserve creates another one.
	if os.Rename(s.path(spareNames[1]), spare) != nil && s.reserved && old != "" && os.Rename(s.path(old), spare) == nil {
		s.recycled = old
	}
}

// Wipe removes what is left of earlier snapshots: the spare files, and the end of a file that was reused.
func (s *Store) Wipe() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range spareNames {
		if name == s.writing {
			continue
		}
		if err := atomicfile.Remove(s.path(name)); err != nil {
			return err
		}
	}
	newest, err := s.newest()
	if err != nil || newest == "" {
		return err
	}
	meta, f, err := s.open(newest)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Truncate(s.path(newest), headerSize+meta.Size))
}

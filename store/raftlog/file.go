package raftlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/store/prealloc"
)

// journalPrefix is the prefix of the journals' names.
const journalPrefix = "journal."

// File is the interface that a journal requires of a file.
type File interface {
	io.ReaderAt
	io.WriterAt
	// Sync makes previous writes durable.
	Sync() error
	Close() error
}

// zeroAhead is how many bytes of a new file are initialized at a time.
const zeroAhead = 128 << 10

// osFile syncs data and size, but not the timestamps.
type osFile struct {
	*os.File
	// The file has size bytes. Those from initialized on may never have been written. SEEK_HOLE cannot tell for an
	// earlier process: it takes all that is in the page cache for data.
	size, initialized int64
	// end is that of the furthest write, and synced its value at the last sync.
	end, synced int64
}

func (o *osFile) WriteAt(b []byte, offset int64) (int, error) {
	o.end = max(o.end, offset+int64(len(b)))
	return o.File.WriteAt(b, offset)
}

// initialize writes zeros ahead of the records, if syncs are frequent. To sync the first write to a block, the file
// system has to commit its own journal, with all that other programs have changed. That takes twice the time, and many
// times the bytes.
func (o *osFile) initialize() {
	if from := o.end; from > max(o.initialized, headerSize) && from < o.size && from-o.synced < zeroAhead/8 {
		o.initialized = min(from+zeroAhead, o.size)
		_, _ = o.File.WriteAt(make([]byte, o.initialized-from), from) // it only saves work
	}
	o.synced = o.end
}

func (o *osFile) Sync() error {
	o.initialize()
	for {
		err := unix.Fdatasync(int(o.Fd()))
		if err != nil && !errors.Is(err, unix.EINTR) {
			// The next read must return what is on the disk.
			return errors.Join(err, unix.Fadvise(int(o.Fd()), 0, 0, unix.FADV_DONTNEED))
		}
		if err == nil {
			return nil
		}
	}
}

// openFile opens path, and creates it with the given size if it does not exist. The space is
// allocated in advance, so that writes do not fail on a full disk.
func openFile(path string, size int64) (File, error) {
	f, err := prealloc.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if made, err := allocate(f, size); err != nil {
		err = errors.Join(fmt.Errorf("allocate %d bytes for %s: %w", size, path, err), f.Close())
		if made {
			err = errors.Join(err, os.Remove(path))
		}
		return nil, err
	}
	o := &osFile{File: f}
	o.size, _ = f.Seek(0, io.SeekEnd) // after an error, nothing is initialized
	return o, nil
}

// allocate makes the file at least as long as size, without holes. It reports whether the file was empty.
func allocate(f *os.File, size int64) (made bool, err error) {
	info, err := f.Stat()
	if err != nil || info.Size() >= size {
		return false, err
	}
	made = info.Size() == 0
	err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		_, err = f.WriteAt(make([]byte, size-info.Size()), info.Size())
	}
	if err != nil {
		return made, err
	}
	if err := f.Sync(); err != nil {
		return made, err
	}
	return made, atomicfile.SyncDir(filepath.Dir(f.Name()))
}

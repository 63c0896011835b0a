package restorer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skiff/internal/restic"
)

// holeSize is the unit in which zeros become holes.
const holeSize = 4096

// file restores a regular file. One that exists is changed in place, unless it has other names.
func (r *restorer) file(ctx context.Context, p place, n, old *restic.Node) error {
	st, flags := p.stat(), unix.O_RDWR
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Nlink > 1 {
		if err := p.vacate(); err != nil {
			return err
		}
		st.Size, flags = 0, flags|unix.O_CREAT|unix.O_EXCL
	}
	if st.Size == 0 || old.Links > 1 { // an interrupted attempt may have replaced the latter
		old = &restic.Node{}
	}
	f, err := p.openRegular(flags)
	if err != nil {
		return err
	}
	if err := errors.Join(r.content(ctx, target{f, st.Size, old.Content == nil}, n.Content, old.Content), f.Close()); err != nil {
		return err
	}
	return cmp.Or(r.setMetadata(p, n), r.Progress(1, 0))
}

// openRegular creates a file, or opens one that is still regular: a device node would lead to a disk of the box.
func (p place) openRegular(flags int) (f *os.File, err error) {
	if flags&unix.O_EXCL != 0 {
		return openAt(p.at(), p.name, flags)
	}
	err = p.use(func(kind uint32) bool { return kind == unix.S_IFREG }, func(path string) (err error) {
		f, err = os.OpenFile(path, flags, 0)
		return err
	})
	return f, err
}

type target struct {
	*os.File
	// had is its size at the start. unknown is true if that content has to be compared.
	had     int64
	unknown bool
}

func (r *restorer) content(ctx context.Context, f target, blobs, old []restic.ID) error {
	var writes errgroup.Group
	writes.SetLimit(restic.Readers)
	var failed atomic.Bool
	// zeros is the last blob that was found to be a hole.
	var zeros atomic.Value
	var offset, oldOffset int64
	for i := 0; i < len(blobs) && !failed.Load(); i++ {
		id, at := blobs[i], offset
		size, err := r.blobs.Size(id)
		if err := cmp.Or(err, context.Cause(ctx), r.Progress(0, size)); err != nil {
			return cmp.Or(writes.Wait(), err)
		}
		for len(old) > 0 && oldOffset < at {
			oldSize, err := r.blobs.Size(old[0])
			if old, oldOffset = old[1:], oldOffset+oldSize; err != nil {
				old = nil
			}
		}
		if offset += size; len(old) > 0 && oldOffset == at && old[0] == id && offset <= f.had || at >= f.had && zeros.Load() == id {
			continue
		}
		write := func() error {
			hole, err := r.writeBlob(ctx, f, id, at, size)
			if failed.CompareAndSwap(false, err != nil); hole {
				zeros.Store(id)
			}
			return err
		}
		if len(blobs) > 1 {
			writes.Go(write)
		} else if err := write(); err != nil {
			return err
		}
	}
	if err := writes.Wait(); err != nil {
		return err
	}
	if end, err := f.Seek(0, io.SeekEnd); err != nil || end == offset {
		return err
	}
	return f.Truncate(offset)
}

// writeBlob writes a blob at an offset, and reports whether it is all zeros.
func (r *restorer) writeBlob(ctx context.Context, f target, id restic.ID, offset, size int64) (hole bool, err error) {
	buf := <-r.buffers
	defer func() { r.buffers <- buf }()
	if f.unknown && offset+size <= f.had {
		sum := sha256.New()
		if _, err := io.Copy(sum, io.NewSectionReader(f, offset, size)); err == nil && restic.ID(sum.Sum(nil)) == id {
			return false, nil
		}
	}
	data, err := r.blobs.Load(ctx, id, buf)
	for at := offset; err == nil && len(data) > 0; {
		n, zero := nextRun(data, at)
		if !zero || at < f.had && unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, int64(n)) != nil {
			_, err = f.WriteAt(data[:n], at)
		}
		data, at, hole = data[n:], at+int64(n), zero && int64(n) == size
	}
	const step = 16 << 20 // the disk begins early, and dirty pages do not crowd out those of pods
	if end := offset + size; end%step < size && end >= 2*step {
		_ = unix.SyncFileRange(int(f.Fd()), end-end%step-2*step, step, unix.SYNC_FILE_RANGE_WRITE)
	}
	return hole, err
}

var zeroBlock [holeSize]byte

// nextRun returns the length of the first blocks of data that are all zeros, or all not. offset is that of data in its file.
func nextRun(data []byte, offset int64) (n int, zero bool) {
	for n < len(data) {
		block := data[n:min(n+holeSize-int((offset+int64(n))%holeSize), len(data))]
		if is := bytes.Equal(block, zeroBlock[:len(block)]); n == 0 {
			zero = is
		} else if is != zero {
			break
		}
		n += len(block)
	}
	return n, zero
}

package archiver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/restic/chunker"
	"golang.org/x/sys/unix"

	"skiff/internal/chans"
	"skiff/internal/files/podfile"
	"skiff/internal/restic"
)

const (
	// Blobs have 512 KiB on average, half of restic's. That needs less memory, and sends less for a small change.
	minChunk, maxChunk, averageBits = 256 << 10, 2 << 20, 18
	// readSize is how much is read at a time while the end of a chunk is not known.
	readSize = 64 << 10
	// maxFile bounds the list of a file's blobs, which is in memory. A sparse file of any size costs a pod nothing.
	maxFile = 2 << 40
)

// file saves a regular file that may have changed.
func (a *Archiver) file(ctx context.Context, dir *os.File, name string, old *restic.Node, path []string) (n restic.Node, err error) {
	f, err := podfile.OpenEntry(dir, name)
	for errors.Is(err, unix.EWOULDBLOCK) && chans.Sleep(ctx, 50*time.Millisecond) { // until a file server gives up its lease
		f, err = podfile.OpenEntry(dir, name)
	}
	if err != nil {
		return n, failure(path, err)
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return n, failure(path, err)
	}
	if n = a.describe(name, &st); n.Size > maxFile {
		return n, failure(path, errors.New("files of more than 2 TiB are not supported"))
	}
	if size, _ := unix.Flistxattr(int(f.Fd()), nil); size != 0 {
		if err := readMetadata(dir, &n); err != nil {
			return n, failure(path, err)
		}
	}
	if a.tryClone(f, n.Size, old.Content, path) {
		return n, nil
	}
	return n, a.content(ctx, source{f, path}, &n, old.Content)
}

type source struct {
	*os.File
	path []string
}

// content saves up to n.Size bytes of a file, and sets n.Content and n.Size. old is what it had before.
func (a *Archiver) content(ctx context.Context, f source, n *restic.Node, old []restic.ID) error {
	var offset, oldOffset int64
	for offset < n.Size {
		// Databases change their files in place. Where a blob began, the same one is likely, and faster to check than to cut.
		var guess chunk
		for ; len(old) > 1 && oldOffset <= offset; old = old[1:] {
			size, _ := a.w.Size(old[0]) // 0 if it is missing
			if oldOffset == offset && size <= maxChunk {
				guess = chunk{old[0], int(size)}
			}
			oldOffset += size
		}
		c, err := a.nextChunk(ctx, f, offset, a.buf[:min(n.Size-offset, maxChunk)], guess)
		if err != nil {
			return err
		}
		if c.size == 0 {
			break // it was truncated
		}
		n.Content, offset = append(n.Content, c.id), offset+int64(c.size)
		a.totals.Bytes += int64(c.size)
		a.totals.Read += int64(c.size)
		a.Progress(a.totals)
	}
	n.Size = offset
	return nil
}

type chunk struct {
	id   restic.ID
	size int
}

// nextChunk saves the blob that begins at an offset, and fits into buf.
func (a *Archiver) nextChunk(ctx context.Context, f source, offset int64, buf []byte, guess chunk) (c chunk, err error) {
	if len(buf) == maxChunk && isHole(f.File, offset) {
		if a.zeros.IsZero() {
			clear(buf)
			a.zeros, err = a.w.Save(restic.Data, buf)
		}
		return chunk{a.zeros, maxChunk}, cmp.Or(err, context.Cause(ctx))
	}
	read := func(from, n int) ([]byte, error) {
		part := buf[from:min(from+n, len(buf))]
		if err := a.Reading(ctx, len(part)); err != nil {
			return nil, err
		}
		n, err := f.ReadAt(part, offset+int64(from))
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, failure(f.path, err)
		}
		return part[:n], nil
	}
	part, err := read(0, cmp.Or(guess.size, minChunk))
	if guess.size > 0 && restic.Hash(part) == guess.id {
		return guess, err
	}
	if len(buf) <= minChunk && len(part) == len(buf) { // most files
		c.id, err = a.w.Save(restic.Data, part)
		return chunk{c.id, len(part)}, err
	}
	cutter := chunker.NewBase(a.polynomial, chunker.WithBaseBoundaries(minChunk, maxChunk), chunker.WithBaseAverageBits(averageBits))
	for ; len(part) > 0; part, err = read(c.size, readSize) {
		if end := cutter.NextSplitPoint(part); end >= 0 {
			c.size += end
			break
		}
		c.size += len(part)
	}
	if err == nil && c.size > 0 {
		c.id, err = a.w.Save(restic.Data, buf[:c.size])
	}
	return c, err
}

// isHole reports whether a file has no data in the maxChunk bytes from an offset.
func isHole(f *os.File, offset int64) bool {
	data, err := f.Seek(offset, unix.SEEK_DATA)
	return errors.Is(err, unix.ENXIO) || err == nil && data >= offset+maxChunk
}

// Stream saves what r reads as a file that is the restic.Root of a tree. The caller flushes the writer.
func (a *Archiver) Stream(ctx context.Context, r io.Reader) (restic.ID, Totals, error) {
	n := restic.Node{Type: restic.File, Mode: 0o600, Links: 1}
	for cutter := chunker.New(r, a.polynomial, chunker.WithBoundaries(minChunk, maxChunk), chunker.WithAverageBits(averageBits)); ; {
		c, err := cutter.Next(a.buf)
		if errors.Is(err, io.EOF) {
			tree, err := a.saveRoot(n)
			return tree, Totals{Files: 1, Bytes: n.Size}, err
		}
		if err := cmp.Or(err, a.Reading(ctx, len(c.Data))); err != nil {
			return restic.ID{}, Totals{}, err
		}
		id, err := a.w.Save(restic.Data, c.Data)
		if err != nil {
			return restic.ID{}, Totals{}, err
		}
		n.Content, n.Size = append(n.Content, id), n.Size+int64(len(c.Data))
		a.Progress(Totals{Bytes: n.Size})
	}
}

package restic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"skiff/internal/files/objectstore"
)

const (
	// maxIndexFile bounds an index file in bytes. Those of restic have up to 8 MiB.
	maxIndexFile = 32 << 20
	// Small blobs are read in blocks, because their neighbors are needed next, and each request takes time.
	blockSize, cachedBlocks = 256 << 10, 16
	// Readers is the number of blobs that are decompressed at a time.
	Readers = 3
)

// Blobs reads the content of a repository. It is safe for concurrent use.
type Blobs struct {
	repo    *Repository
	index   index
	decoder *zstd.Decoder

	// indexFiles are those that were there at the start. outdated is true if they have something wrong.
	indexFiles []ID
	outdated   bool
	// unlisted are the packs that no index file has, and unreadable those without a valid header either.
	unlisted   []pack
	unreadable []ID

	mu sync.Mutex
	// blocks has the most recently used one last.
	blocks []*block
}

type block struct {
	pack   ID
	offset int64
	read   func() ([]byte, error)
}

// Blobs loads the index. tempDir is on a disk with room for 45 bytes per blob.
func (r *Repository) Blobs(ctx context.Context, tempDir string) (*Blobs, error) {
	return r.blobs(ctx, tempDir, true)
}

func (r *Repository) blobs(ctx context.Context, tempDir string, trustIndex bool) (_ *Blobs, err error) {
	b := &Blobs{repo: r, index: index{tempDir: tempDir}, outdated: !trustIndex}
	if b.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(Readers), zstd.WithDecoderMaxMemory(maxDataBlob)); err != nil {
		return nil, err
	}
	if b.indexFiles, err = r.list(ctx, "index"); err != nil {
		return nil, err
	}
	files, err := r.Store.List(ctx, "data", true)
	sizes := make(map[ID]int64, len(files))
	for _, f := range files {
		if id, ok := ParseID(path.Base(f.Name)); ok && PackName(id) == "data/"+f.Name {
			sizes[id] = f.Size
		}
	}
	for i := 0; trustIndex && err == nil && i < len(b.indexFiles); i++ {
		err = b.loadIndexFile(ctx, b.indexFiles[i], sizes)
	}
	if err != nil {
		return nil, err
	}
	return b, b.loadHeaders(ctx, sizes)
}

type indexFile struct {
	Packs []packed `json:"packs"`
}

// loadIndexFile adds the packs that are in sizes to the index, and takes them out of sizes.
func (b *Blobs) loadIndexFile(ctx context.Context, id ID, sizes map[ID]int64) error {
	data, err := b.repo.read(ctx, "index/"+id.String(), maxIndexFile)
	if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var file indexFile
	if json.Unmarshal(data, &file) != nil {
		b.outdated = true
		return nil
	}
	for _, p := range file.Packs {
		slices.SortFunc(p.Blobs, func(a, b entry) int { return cmp.Compare(a.Offset, b.Offset) })
		if !fills(p.Blobs, sizes[p.ID]) {
			b.outdated = true
			continue
		}
		if err := b.index.add(p, sizes[p.ID]); err != nil {
			return err
		}
		delete(sizes, p.ID)
	}
	return nil
}

func (b *Blobs) loadHeaders(ctx context.Context, sizes map[ID]int64) error {
	listed := len(b.index.packs)
	for id, size := range sizes {
		entries, err := b.repo.readHeader(ctx, id, size)
		if err == nil {
			err = b.index.add(packed{id, entries}, size)
		}
		if errors.Is(err, ErrDamaged) {
			b.unreadable = append(b.unreadable, id)
		} else if err != nil {
			return err
		}
	}
	b.unlisted = slices.Clone(b.index.packs[listed:])
	return nil
}

// Close releases the index.
func (b *Blobs) Close() {
	b.decoder.Close()
	if b.index.file != nil {
		b.index.file.Close()
	}
}

// locate returns at least one copy of a blob, or an error.
func (b *Blobs) locate(h Handle) ([]location, error) {
	found, err := b.index.find(h)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%w: the pack with %s blob %s is missing", ErrDamaged, h.Type, h.ID.Short())
	}
	return found, err
}

// Size returns the length of a data blob.
func (b *Blobs) Size(id ID) (int64, error) {
	found, err := b.locate(Handle{id, Data})
	if err != nil {
		return 0, err
	}
	return found[0].size(), nil
}

// Buffer is memory that Load can use again.
type Buffer struct{ stored, plain []byte }

// Load returns a data blob, which is valid until buf is used again.
func (b *Blobs) Load(ctx context.Context, id ID, buf *Buffer) ([]byte, error) {
	l, err := b.load(ctx, Handle{id, Data}, buf)
	return l.plain, err
}

// loaded is a blob that has been verified. plain is nil for a large tree, which is only decompressed as a stream.
type loaded struct{ stored, plain []byte }

func (b *Blobs) load(ctx context.Context, h Handle, buf *Buffer) (l loaded, err error) {
	copies, err := b.locate(h)
	for _, at := range copies {
		if l, err = b.loadFrom(ctx, at.pack, at.entry, buf); !errors.Is(err, ErrDamaged) {
			break
		}
	}
	return l, err
}

func (b *Blobs) loadFrom(ctx context.Context, p pack, e entry, buf *Buffer) (l loaded, err error) {
	buf.stored = slices.Grow(buf.stored[:0], int(e.Length))[:e.Length]
	if err := b.readAt(ctx, p, buf.stored, int64(e.Offset)); err != nil {
		return l, err
	}
	sum := sha256.New()
	switch l.stored, err = b.repo.Key.Open(buf.stored); {
	case err != nil:
	case e.Uncompressed == 0:
		l.plain = l.stored
	case e.Type == Tree && e.Uncompressed > largeTree:
		_, err = io.Copy(sum, io.LimitReader(decompress(l.stored), e.size()+1))
	default:
		buf.plain, err = b.decoder.DecodeAll(l.stored, buf.plain[:0])
		l.plain = buf.plain
	}
	if sum.Write(l.plain); err != nil || ID(sum.Sum(nil)) != e.ID || l.plain != nil && int64(len(l.plain)) != e.size() {
		return loaded{}, fmt.Errorf("%w: %s has changed", ErrDamaged, PackName(p.id))
	}
	return l, nil
}

func decompress(data []byte) io.Reader {
	d, _ := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxDataBlob)) // the options are valid
	return d
}

func (b *Blobs) readAt(ctx context.Context, p pack, buf []byte, offset int64) error {
	if len(buf) >= blockSize/2 {
		return objectstore.ReadAt(ctx, b.repo.Store, PackName(p.id), buf, offset)
	}
	for len(buf) > 0 {
		data, err := b.block(ctx, p, offset-offset%blockSize).read()
		if err != nil {
			return err
		}
		n := copy(buf, data[offset%blockSize:])
		buf, offset = buf[n:], offset+int64(n)
	}
	return nil
}

func (b *Blobs) block(ctx context.Context, p pack, offset int64) (found *block) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.blocks, func(c *block) bool { return c.offset == offset && c.pack == p.id }); i >= 0 {
		found = b.blocks[i]
		b.blocks = append(slices.Delete(b.blocks, i, i+1), found)
		return found
	}
	found = &block{p.id, offset, sync.OnceValues(func() ([]byte, error) {
		data := make([]byte, min(blockSize, p.size-offset))
		return data, objectstore.ReadAt(ctx, b.repo.Store, PackName(p.id), data, offset)
	})}
	b.blocks = append(slices.Delete(b.blocks, 0, len(b.blocks)/cachedBlocks), found)
	return found
}

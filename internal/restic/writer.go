package restic

import (
	"context"
	"encoding/binary"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"skiff/internal/files/objectstore"
)

const (
	// packSize is the size in bytes that only packs with a single blob exceed. A Writer has up to four in memory.
	packSize = 4 << 20
	// uploads is the number of packs that are stored at a time. Most of an upload is waiting for the disk or the network.
	uploads = 2
	// batchSize is how many bytes of small blobs a compressor gets at once. Waking it takes longer than compressing one.
	batchSize = 64 << 10
	// maxEntries is the number of blobs at which a pack, or an index file, is full.
	maxEntries = 5000
	// compressors is the number of blobs that are compressed at a time, each with a window of this many bytes.
	compressors, window = 2, 512 << 10
)

// Writer adds blobs to a repository. They are compressed and uploaded in the background, while its one user reads on.
type Writer struct {
	*Blobs
	ctx     context.Context
	fail    context.CancelCauseFunc
	encoder *zstd.Encoder
	// idle has the buffers of the compressors that are free, and spare those of the uploads.
	idle  chan *batch
	spare chan []byte
	busy  sync.WaitGroup
	// next has the blobs that no compressor has yet, nil if there are none.
	next *batch
	// pending has the handles of the blobs that are not in the index yet.
	pending sync.Map
	added   atomic.Int64

	packing     sync.Mutex
	data, trees openPack

	// listing is the next index file.
	lists   sync.Mutex
	listing indexFile
	listed  int
}

// batch has the content of blobs, one after the other.
type batch struct {
	Buffer
	blobs []entry
}

type openPack struct {
	content []byte
	entries []entry
}

// NewWriter returns a Writer that works until ctx ends.
func (b *Blobs) NewWriter(ctx context.Context) *Writer {
	w := &Writer{Blobs: b, idle: make(chan *batch, compressors), spare: make(chan []byte, uploads), encoder: newEncoder(nil, compressors)}
	w.ctx, w.fail = context.WithCancelCause(ctx)
	for range compressors {
		w.idle <- &batch{}
	}
	for range uploads {
		w.spare <- nil
	}
	return w
}

func newEncoder(w io.Writer, concurrency int) *zstd.Encoder {
	e, _ := zstd.NewWriter(w, zstd.WithEncoderConcurrency(concurrency), zstd.WithWindowSize(window), zstd.WithEncoderCRC(false)) // the options are valid
	return e
}

// Added returns the number of bytes that have been uploaded.
func (w *Writer) Added() int64 { return w.added.Load() }

// Has reports whether a blob is known to be in the repository, or on its way there.
func (w *Writer) Has(h Handle) bool {
	if _, ok := w.pending.Load(h); ok {
		return true
	}
	_, err := w.locate(h)
	return err == nil
}

// Save adds a blob unless the repository has it. It does not keep content.
func (w *Writer) Save(t Type, content []byte) (ID, error) {
	h := Handle{Hash(content), t}
	if w.ctx.Err() != nil || w.Has(h) {
		return h.ID, context.Cause(w.ctx)
	}
	w.pending.Store(h, nil)
	if w.next == nil {
		w.next = <-w.idle
	}
	w.next.plain, w.next.blobs = append(w.next.plain, content...), append(w.next.blobs, entry{Handle: h, Uncompressed: uint32(len(content))})
	if len(w.next.plain) >= batchSize {
		w.compressNext()
	}
	return h.ID, nil
}

func (w *Writer) compressNext() {
	b := w.next
	w.next = nil
	w.busy.Go(func() {
		rest := b.plain
		for _, e := range b.blobs {
			plain := rest[:e.Uncompressed]
			if b.stored, rest = w.encoder.EncodeAll(plain, b.stored[:0]), rest[len(plain):]; len(b.stored) < len(plain) {
				w.pack(e, b.stored)
			} else {
				w.pack(entry{Handle: e.Handle}, plain)
			}
		}
		b.plain, b.blobs = b.plain[:0], b.blobs[:0]
		w.idle <- b
	})
}

// pack encrypts a blob into the open pack of its type.
func (w *Writer) pack(e entry, stored []byte) {
	w.packing.Lock()
	defer w.packing.Unlock()
	p := &w.data
	if e.Type == Tree {
		p = &w.trees
	}
	if len(p.content)+len(stored)+(len(p.entries)+3)*recordSize > packSize || len(p.entries) == maxEntries {
		w.finish(p)
	}
	if len(p.content)+len(stored) > blockSize { // growing by steps would leave much garbage
		p.content = slices.Grow(p.content, packSize-len(p.content))
	}
	e.Offset, e.Length = uint32(len(p.content)), uint32(len(stored)+overhead)
	p.content, p.entries = w.repo.Key.Seal(p.content, stored), append(p.entries, e)
}

// finish starts the upload of a pack, when an earlier one has ended.
func (w *Writer) finish(p *openPack) {
	if len(p.entries) == 0 {
		return
	}
	var header []byte
	for _, e := range p.entries {
		header = e.appendTo(header)
	}
	content := binary.LittleEndian.AppendUint32(w.repo.Key.Seal(p.content, header), uint32(len(header)+overhead))
	entries := p.entries
	*p = openPack{content: <-w.spare}
	w.busy.Go(func() {
		if err := w.upload(packed{Hash(content), entries}, content); err != nil {
			w.fail(err)
		}
		w.spare <- content[:0]
	})
}

func (w *Writer) upload(p packed, content []byte) error {
	if err := objectstore.Write(w.ctx, w.repo.Store, PackName(p.ID), content); err != nil {
		return err
	}
	w.added.Add(int64(len(content)))
	if err := w.index.add(p, int64(len(content))); err != nil {
		return err
	}
	for _, e := range p.Blobs {
		w.pending.Delete(e.Handle)
	}
	return w.list(p)
}

// list adds a pack to the next index file.
func (w *Writer) list(p packed) error {
	w.lists.Lock()
	defer w.lists.Unlock()
	if w.listing.Packs, w.listed = append(w.listing.Packs, p), w.listed+len(p.Blobs); w.listed < maxEntries {
		return nil
	}
	return w.writeIndexFile()
}

func (w *Writer) writeIndexFile() error {
	if len(w.listing.Packs) == 0 {
		return nil
	}
	content := w.encoder.EncodeAll(encode(w.listing), []byte{compressedFile})
	w.listing, w.listed = indexFile{}, 0
	w.added.Add(int64(len(content) + overhead))
	_, err := w.repo.write(w.ctx, "index", content)
	return err
}

// Flush returns when all blobs are stored, can be read, and are in index files.
func (w *Writer) Flush() error {
	if w.next != nil {
		w.compressNext()
	}
	w.busy.Wait()
	w.finish(&w.data)
	w.finish(&w.trees)
	if w.busy.Wait(); w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	for _, p := range w.unlisted {
		entries, err := w.index.entries(p)
		if err == nil {
			err = w.list(packed{p.id, entries})
		}
		if err != nil {
			return err
		}
	}
	w.unlisted = nil
	return w.writeIndexFile()
}

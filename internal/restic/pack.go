package restic

import (
	"cmp"
	"context"
	"encoding/binary"

	"skiff/internal/files/objectstore"
)

// Type is the type of a blob.
type Type string

// A data blob is a part of a file, and a tree blob a directory.
const (
	Data Type = "data"
	Tree Type = "tree"
)

// Handle identifies a blob.
type Handle struct {
	ID   ID   `json:"id"`
	Type Type `json:"type"`
}

// entry is where a blob is in its pack.
type entry struct {
	Handle
	Offset uint32 `json:"offset"`
	// Length is that of the encrypted blob. Uncompressed is 0 if it is not compressed.
	Length       uint32 `json:"length"`
	Uncompressed uint32 `json:"uncompressed_length,omitempty"`
}

// size returns the length of the blob's content.
func (e entry) size() int64 { return int64(cmp.Or(e.Uncompressed, e.Length-overhead)) }

// The bits in the first byte of an entry in a pack's header.
const treeBit, compressedBit = 1, 2

// maxHeader and maxDataBlob are the limits of restic, in bytes. maxTreeBlob is enough for five million names.
const maxHeader, maxDataBlob, maxTreeBlob = 17 << 20, 9 << 20, 256 << 20

// packed is the content of a pack.
type packed struct {
	ID    ID      `json:"id"`
	Blobs []entry `json:"blobs"`
}

// PackName returns the name of a pack's file.
func PackName(id ID) string { return "data/" + id.String()[:2] + "/" + id.String() }

func (e entry) appendTo(header []byte) []byte {
	var kind byte
	if e.Type == Tree {
		kind = treeBit
	}
	if e.Uncompressed != 0 {
		kind |= compressedBit
	}
	if header = binary.LittleEndian.AppendUint32(append(header, kind), e.Length); e.Uncompressed != 0 {
		header = binary.LittleEndian.AppendUint32(header, e.Uncompressed)
	}
	return append(header, e.ID[:]...)
}

// parseEntry returns the first entry of a header, without its offset, and its length there. That is 0 if there is none.
func parseEntry(header []byte) (e entry, n int) {
	if n = 5 + len(e.ID); len(header) > 0 && header[0]&compressedBit != 0 {
		n += 4
	}
	if len(header) < n {
		return e, 0
	}
	e.Type, e.Length, e.ID = Data, binary.LittleEndian.Uint32(header[1:]), ID(header[n-len(e.ID):n])
	if header[0]&treeBit != 0 {
		e.Type = Tree
	}
	if header[0]&compressedBit != 0 {
		e.Uncompressed = binary.LittleEndian.Uint32(header[5:])
	}
	return e, n
}

// fills reports whether the entries, in this order, are all of a pack with this size.
func fills(entries []entry, size int64) bool {
	var offset, header int64
	var buf [recordSize]byte
	for _, e := range entries {
		if int64(e.Offset) != offset || e.Length < overhead || e.Length > maxTreeBlob || e.Type != Tree && max(e.Length, e.Uncompressed) > maxDataBlob {
			return false
		}
		offset, header = offset+int64(e.Length), header+int64(len(e.appendTo(buf[:0])))
	}
	return offset+header+overhead+4 == size
}

// readHeader returns the entries of a pack.
func (r *Repository) readHeader(ctx context.Context, id ID, size int64) (entries []entry, err error) {
	var length [4]byte
	if size < 4 {
		return nil, ErrDamaged
	}
	if err := objectstore.ReadAt(ctx, r.Store, PackName(id), length[:], size-4); err != nil {
		return nil, err
	}
	n := int64(binary.LittleEndian.Uint32(length[:]))
	if n < overhead || n > min(size-4, maxHeader) {
		return nil, ErrDamaged
	}
	header := make([]byte, n)
	if err := objectstore.ReadAt(ctx, r.Store, PackName(id), header, size-4-n); err != nil {
		return nil, err
	}
	if header, err = r.Key.Open(header); err != nil {
		return nil, err
	}
	var offset uint32
	for e, n := parseEntry(header); n > 0; e, n = parseEntry(header) {
		e.Offset, offset, header = offset, offset+e.Length, header[n:]
		entries = append(entries, e)
	}
	if !fills(entries, size) {
		return nil, ErrDamaged
	}
	return entries, nil
}

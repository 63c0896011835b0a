// Package packed compresses the managed fields of a stored object, which are more than half of a pod.
//
//	if p, ok := packed.Append(nil, value); ok {
//		packed.Value(p).Lean()         // the object without managed fields, at no cost
//		packed.Value(p).AppendTo(nil)  // value again, byte for byte
//	}
//
// The rest of the object is not compressed, so that selectors can read it in place
// (docs/internals/adr/0089-managed-fields-are-packed-in-the-state-file.md).
package packed

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// metadataTag begins the protobuf of every built-in kind, and managedFields is the last field of
	// the metadata (k8s.io/apimachinery pkg/apis/meta/v1/generated.proto).
	metadataTag   = 1<<3 | byte(protowire.BytesType)
	managedFields = 17
	// maxFields is less than a block of a snapshot. So a snapshot compresses as well what is packed, and needs no
	// more space than the state file.
	maxFields = 32 << 10
	// Slack is how many bytes more than the size of a value Append needs to work in.
	Slack = 16
)

// ErrDamaged is the panic of a method whose Value is not from Append.
var ErrDamaged = errors.New("a packed value is damaged")

// Value is the length of the object without its managed fields as a varint, that object, and the
// fields as an S2 block.
type Value []byte

// Append appends the packed form of value. It returns dst and false for anything but the protobuf of
// an object with managed fields. It needs a stack of 128 KiB.
func Append(dst, value []byte) ([]byte, bool) {
	meta, rest, ok := cutMetadata(value)
	if !ok {
		return dst, false
	}
	meta, fields := cutFields(meta)
	if len(fields) == 0 || len(fields) > maxFields {
		return dst, false
	}
	dst = binary.AppendUvarint(dst, uint64(1+protowire.SizeBytes(len(meta))+len(rest)))
	dst = append(protowire.AppendBytes(append(dst, metadataTag), meta), rest...)
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(fields)))
	return append(dst, dictionary().Encode(dst[len(dst):cap(dst)], fields)...), true
}

// cutMetadata returns the content of the first field, and what follows it.
func cutMetadata(value []byte) (meta, rest []byte, ok bool) {
	if len(value) == 0 || value[0] != metadataTag {
		return nil, nil, false
	}
	meta, n := protowire.ConsumeBytes(value[1:])
	if n != protowire.SizeBytes(len(meta)) { // also for a padded length, which AppendTo would not restore
		return nil, nil, false
	}
	return meta, value[1+n:], true
}

// cutFields cuts the managed fields off the end of metadata.
func cutFields(meta []byte) (others, fields []byte) {
	end := 0
	for at := 0; at < len(meta); {
		number, _, n := protowire.ConsumeField(meta[at:])
		if n < 0 {
			return meta, nil
		}
		if at += n; number != managedFields {
			end = at
		}
	}
	return meta[:end], meta[end:]
}

// Lean returns the object without its managed fields. It shares v's memory.
func (v Value) Lean() []byte {
	lean, _ := v.cut()
	return lean
}

func (v Value) cut() (lean, block []byte) {
	lean, n := protowire.ConsumeBytes(v)
	if n < 0 {
		panic(ErrDamaged)
	}
	return lean, v[n:]
}

// parts returns the metadata, what follows it, and the compressed fields with their original size.
func (v Value) parts() (meta, rest, block []byte, size int) {
	lean, block := v.cut()
	meta, rest, ok := cutMetadata(lean)
	size, err := s2.DecodedLen(block)
	if !ok || err != nil || size > maxFields {
		panic(ErrDamaged)
	}
	return meta, rest, block, size
}

// Len returns the size of the original value in bytes.
func (v Value) Len() int {
	meta, rest, _, size := v.parts()
	return 1 + protowire.SizeBytes(len(meta)+size) + len(rest)
}

// AppendTo appends the original value.
func (v Value) AppendTo(dst []byte) []byte {
	meta, rest, block, size := v.parts()
	dst = append(protowire.AppendVarint(append(dst, metadataTag), uint64(len(meta)+size)), meta...)
	dst = slices.Grow(dst, size+len(rest))
	if _, err := dictionary().Decode(dst[len(dst):len(dst)+size], block); err != nil {
		panic(ErrDamaged)
	}
	return append(dst[:len(dst)+size], rest...)
}

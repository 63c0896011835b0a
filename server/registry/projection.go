package registry

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// projection selects fields of a protobuf message, by number. A nil projection of a field selects
// all of it.
type projection map[protowire.Number]projection

// newProjection returns the projection to fields of obj's type, given by names such as
// "spec.containers.name". No name may be part of another one.
func newProjection(obj Object, names []string) (projection, error) {
	root := projection{}
	for _, name := range names {
		p, typ, parts := root, reflect.TypeOf(obj), strings.Split(name, ".")
		for i, part := range parts {
			for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
				typ = typ.Elem()
			}
			number, next, ok := wireField(typ, part)
			if !ok {
				return nil, fmt.Errorf("%T has no field %s", obj, name)
			}
			if _, ok := p[number]; !ok && i < len(parts)-1 {
				p[number] = projection{}
			} else if !ok {
				p[number] = nil
			}
			p, typ = p[number], next
		}
	}
	return root, nil
}

// append appends the selected fields of a message. It also appends a malformed rest, so that
// decoding reports it.
func (p projection) append(dst, message []byte) []byte {
	for len(message) > 0 {
		number, body, n := consumeField(message)
		if n < 0 {
			return append(dst, message...)
		}
		if part, selected := p[number]; part != nil && body != nil {
			dst = protowire.AppendTag(dst, number, protowire.BytesType)
			start := len(dst)
			dst = part.append(dst, body)
			var length [binary.MaxVarintLen64]byte
			dst = slices.Insert(dst, start, protowire.AppendVarint(length[:0], uint64(len(dst)-start))...)
		} else if selected {
			dst = append(dst, message[:n]...)
		}
		message = message[n:]
	}
	return dst
}

// DecodeCellFields is like Decode, but may leave out what is not in the resource's CellFields.
func (s *Store) DecodeCellFields(key string, value []byte, revision int64) (Object, error) {
	if s.cellFields != nil {
		value = s.cellFields.append(make([]byte, 0, 256), value)
	}
	return s.Decode(key, value, revision)
}

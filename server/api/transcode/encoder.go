package transcode

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxDepth bounds the recursion for recursive types.
const maxDepth = 100

type encoder struct {
	out []byte
	// spans has, for each message that is being encoded, the position of each field by number.
	spans []span
	// revision is the next resourceVersion, or 0 once that has been written.
	revision int64
	cache    *Cache
	depth    int
	failed   bool
}

// span is the part of a message that has all values of one field, with their tags.
type span struct{ start, end uint32 }

var encoders = sync.Pool{New: func() any { return new(encoder) }}

// AppendJSON appends the JSON of an object that is stored without its type and resourceVersion. The
// type's values must need no escaping. cache may be nil. If the result is false, dst is returned
// unchanged.
func (m *Message) AppendJSON(dst, data []byte, revision int64, typ metav1.TypeMeta, cache *Cache) ([]byte, bool) {
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	*e = encoder{out: dst, spans: e.spans[:0], revision: revision, cache: cache}
	if typ.Kind != "" {
		e.out = append(append(e.out, `,"kind":"`...), typ.Kind...)
		e.out = append(append(append(e.out, `","apiVersion":"`...), typ.APIVersion...), '"')
	}
	e.fields(m, data)
	e.enclose(len(dst), '{', '}')
	out := e.out
	e.out, e.cache = nil, nil
	if e.failed {
		return dst, false
	}
	return out, true
}

// enclose puts brackets around the elements from start on, each of which begins with a comma.
func (e *encoder) enclose(start int, left, right byte) {
	if len(e.out) == start {
		e.out = append(e.out, left)
	}
	e.out[start] = left
	e.out = append(e.out, right)
}

// next reads a field. A varint is returned as n, any other value as content.
func (e *encoder) next(data []byte) (number int, n uint64, content, rest []byte) {
	tag, size := uvarint(data)
	if size > 0 {
		data = data[size:]
		n, size = uvarint(data)
	}
	switch {
	case size <= 0 || tag>>3 == 0 || tag > 1<<20:
	case tag&7 == 0:
		return int(tag >> 3), n, nil, data[size:]
	case tag&7 == 2 && n <= uint64(len(data)-size):
		return int(tag >> 3), 0, data[size : size+int(n)], data[size+int(n):]
	}
	e.failed = true
	return 0, 0, nil, nil
}

func uvarint(data []byte) (uint64, int) {
	if len(data) > 0 && data[0] < 0x80 {
		return uint64(data[0]), 1
	}
	return binary.Uvarint(data)
}

// fields appends the fields of a message.
func (e *encoder) fields(m *Message, data []byte) {
	if e.failed = e.failed || e.depth > maxDepth; e.failed {
		return
	}
	base := len(e.spans)
	e.spans = append(e.spans, make([]span, m.last+1)...)
	e.depth++
	e.scan(e.spans[base:], data)
	for i := range m.fields {
		f := &m.fields[i]
		s := e.spans[base+f.number]
		switch value := data[s.start:s.end]; {
		case len(value) >= minCached && len(value) <= maxCached && e.cache != nil && f.kind != kindResourceVersion:
			e.cachedField(f, value)
		case !f.omitEmpty || f.kind == kindResourceVersion || len(value) > 0 && (f.shape != single || !isZero(value)):
			e.field(f, value)
		}
	}
	e.depth--
	e.spans = e.spans[:base]
}

// scan finds the span of each field.
func (e *encoder) scan(spans []span, data []byte) {
	for start := 0; start < len(data); {
		var number, end int
		if tag := data[start]; tag < 0x80 && tag&5 == 0 && start+1 < len(data) && data[start+1] < 0x80 { // most fields are short
			if number, end = int(tag>>3), start+2; tag&2 != 0 {
				end += int(data[start+1])
			}
		} else if isFloat(tag) {
			number, end = int(tag>>3), start+floatLength
		} else {
			var rest []byte
			number, _, _, rest = e.next(data[start:])
			end = len(data) - len(rest)
		}
		if number == 0 || end > len(data) {
			e.failed = true
			return
		}
		if number < len(spans) {
			s := &spans[number]
			if s.end == 0 {
				s.start = uint32(start)
			} else if s.end != uint32(start) {
				e.failed = true
			}
			s.end = uint32(end)
		}
		start = end
	}
}

// isZero reports whether a span is only a short tag and a value or length of 0.
func isZero(field []byte) bool {
	return field[len(field)-1] == 0 && (len(field) == 2 || len(field) == 3 && field[0] >= 0x80)
}

// field appends a field from its span.
func (e *encoder) field(f *field, data []byte) {
	if len(data) == 0 && (f.shape != single || f.kind == kindBytes) {
		e.out = append(append(e.out, f.key...), "null"...)
		return
	}
	if f.shape == list || f.shape == dictionary {
		e.out = append(e.out, f.key...)
		e.elements(f, data)
		return
	}
	if f.kind == kindFloat {
		e.out = append(e.out, f.key...)
		e.float(data)
		return
	}
	var n uint64
	var content []byte
	if len(data) > 0 {
		_, n, content, data = e.next(data)
		e.failed = e.failed || len(data) > 0 || (content == nil) != (f.kind <= kindUint)
	}
	switch {
	case f.kind == kindResourceVersion && e.revision > 0:
		e.out = append(strconv.AppendInt(append(append(e.out, f.key...), '"'), e.revision, 10), '"')
		e.revision = 0
	case f.omitEmpty && f.shape == single && n == 0 && len(content) == 0:
	case f.key == "" && f.message != nil:
		e.fields(f.message, content)
	default:
		e.out = append(e.out, f.key...)
		e.value(&f.value, n, content)
	}
}

// elements appends a list or map.
func (e *encoder) elements(f *field, data []byte) {
	start := len(e.out)
	var last []byte
	for len(data) > 0 && !e.failed {
		var n uint64
		var content []byte
		_, n, content, data = e.next(data)
		e.out = append(e.out, ',')
		if f.shape == dictionary {
			var key []byte
			key, n, content = e.entry(content, f.kind)
			e.failed = e.failed || key == nil || last != nil && bytes.Compare(last, key) >= 0
			e.out, last = append(appendString(e.out, key), ':'), key
		}
		e.failed = e.failed || (content == nil) != (f.kind <= kindUint)
		e.value(&f.value, n, content)
	}
	if f.shape == list {
		e.enclose(start, '[', ']')
	} else {
		e.enclose(start, '{', '}')
	}
}

// entry reads the key and the value of a map's entry.
func (e *encoder) entry(data []byte, k kind) (key []byte, n uint64, content []byte) {
	number, _, key, data := e.next(data)
	if number == 1 && len(data) == 0 && k == kindBytes {
		return key, 0, []byte{}
	}
	second, n, content, data := e.next(data)
	e.failed = e.failed || number != 1 || second != 2 || len(data) > 0
	return key, n, content
}

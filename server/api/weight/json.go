package weight

import (
	"bytes"
	"encoding/json"
)

// The sizes of untyped values: an interface with what it points to, the first group of a map, and a further entry.
const (
	untypedValue = 40
	untypedGroup = 288
	untypedEntry = 48
)

// maxDepth is where JSON and protobuf become too heavy whatever they contain.
const maxDepth = 10_000

// shortPath is the length in bytes up to which the path of a value counts as part of Item. Errors and warnings about
// values begin with their paths, so a long key is copied for each value below it.
const shortPath = 512

// tooHeavy exceeds every limit.
const tooHeavy = 1 << 40

// JSON returns the weight of data as a value of the type of into, or as maps and slices if into is nil. It does not
// detect invalid JSON, which decoders reject before they allocate anything.
func JSON(data []byte, into any) int64 { return weighJSON(data, shapeOf(into)) }

// level is an open object or array.
type level struct {
	shape *shape
	// next is the shape of the value after the last key.
	next              *shape
	object, key, used bool
	// outer is the length of the keys above it, and path that with its last key.
	outer, path int
}

func weighJSON(data []byte, root *shape) (n int64) {
	open := append(make([]level, 0, 16), level{object: true, next: root})
	for i := 0; i < len(data); i++ {
		top := &open[len(open)-1]
		switch c := data[i]; c {
		case ' ', '\t', '\r', '\n', ':':
		case ',':
			top.key = top.object
		case '}', ']':
			open = open[:max(1, len(open)-1)]
		case '{', '[':
			if len(open) > maxDepth {
				return tooHeavy
			}
			s, size := top.value()
			if s != nil && s.custom {
				s = untyped
			}
			n, open = n+size, append(open, level{shape: s, object: c == '{', key: c == '{', outer: top.path, path: top.path})
		case '"':
			end := endOfString(data, i)
			if top.key {
				n += top.member(data[i:end])
			} else if s, size := top.value(); s != nil {
				n += size + int64(end-i)
			}
			i = end - 1
		default:
			_, size := top.value()
			for n += size; i+1 < len(data) && data[i+1] != ',' && data[i+1] != '}' && data[i+1] != ']'; {
				i++
			}
		}
	}
	return n
}

// endOfString returns the index after the string that begins at an index.
func endOfString(data []byte, i int) int {
	for i++; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(data)
}

// member begins a member of an object, and returns its weight without the value.
func (l *level) member(quoted []byte) (n int64) {
	l.key, l.next, l.path = false, nil, l.outer+len(quoted)
	switch {
	case l.shape == nil || len(quoted) < 2:
	case l.shape == untyped:
		if n = untypedEntry + int64(len(quoted)); !l.used {
			n += untypedGroup
		}
		l.next, l.used = untyped, true
	case l.shape.object != nil:
		if n = l.shape.item + int64(len(quoted)); !l.used {
			n += l.shape.group
		}
		l.next, l.used = l.shape.object, true
	case bytes.IndexByte(quoted, '\\') >= 0:
		var name string
		_ = json.Unmarshal(quoted, &name) // the decoder fails, too
		l.next = l.shape.names[name]
	default:
		l.next = l.shape.names[string(quoted[1:len(quoted)-1])]
	}
	return n
}

// value begins a value, and returns its shape, and its weight without what it contains. The item of a list is
// allocated even if it is null or has the wrong type.
func (l *level) value() (s *shape, n int64) {
	switch {
	case l.object:
		s = l.next
	case l.shape == untyped:
		s, n = untyped, Item
	case l.shape != nil && l.shape.list != nil:
		s, n = l.shape.list, l.shape.item
	case l.shape != nil: // bytes can be a list of numbers
		s, n = nil, 1
	}
	n += int64(max(0, l.path-shortPath))
	if s == untyped {
		return s, n + untypedValue
	}
	if s != nil {
		n += s.allocated
	}
	return s, n
}

// YAML returns an estimate for data as maps and slices, without what aliases add. It takes each character that
// can begin a value for one, even in a string.
func YAML(data []byte) (n int64) {
	for i, c := range data {
		switch {
		case c == '{':
			n += 2 * untypedGroup
		case c == ',', c == ':', c == '?', c == '[', c == '-' && i+1 < len(data) && (data[i+1] <= ' ' || data[i+1] > '~'):
			n += untypedGroup
		}
	}
	return n + int64(len(data))
}

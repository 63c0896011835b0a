package weight

// Protobuf returns the weight of data as a value of the type of into, a generated type of the API. It stops
// where the decoder would fail.
func Protobuf(data []byte, into any) int64 {
	s := shapeOf(into)
	return s.allocated + s.message(data, maxDepth)
}

// The wire types of protobuf.
const (
	wireVarint  = 0
	wireFixed64 = 1
	wireBytes   = 2
	wireFixed32 = 5
)

func (s *shape) message(data []byte, depth int) (n int64) {
	if depth == 0 {
		return tooHeavy
	}
	var previous int32
	for len(data) > 0 && n < tooHeavy {
		number, wire, content, rest, ok := nextField(data)
		if !ok {
			break
		}
		data = rest
		f := s.numbers[number]
		if s.list != nil && number == 1 { // a list in a map has a message around it
			f = s
		}
		switch {
		case f == nil:
		case f.object != nil:
			if n += f.item + f.entry(content, depth); number != previous {
				n += f.group
			}
		case f.list != nil && f.list.scalar && wire == wireBytes: // packed
			n += f.item * int64(len(content))
		case f.list != nil:
			n += f.item + f.list.content(content, depth)
		default:
			n += f.content(content, depth)
		}
		previous = number
	}
	return n
}

// content returns the weight of a string or a message.
func (s *shape) content(data []byte, depth int) int64 {
	switch {
	case s.raw:
		_, _, raw, rest, _ := nextField(data)
		if len(rest) > 0 { // no encoder writes that, and the last one would count
			return tooHeavy
		}
		return s.allocated + int64(len(raw)) + weighJSON(raw, untyped)
	case len(s.numbers) > 0 || s.list != nil:
		return s.allocated + s.message(data, depth-1)
	}
	return s.allocated + int64(len(data))
}

// entry returns the weight of the key and value of a map. The generated decoders ignore their wire types, and let
// them extend beyond the entry, so each of many tiny entries could become a copy of the whole message.
func (s *shape) entry(data []byte, depth int) (n int64) {
	for len(data) > 0 && n < tooHeavy {
		number, wire, content, rest, ok := nextField(data)
		switch {
		case !ok || wire != wireBytes && (number != 2 || !s.object.scalar):
			return tooHeavy
		case number == 2:
			n += s.object.content(content, depth)
		default:
			n += int64(len(content))
		}
		data = rest
	}
	return n
}

// nextField parses a field as leniently as the generated decoders. content is empty unless wire is wireBytes.
func nextField(data []byte) (number int32, wire uint64, content, rest []byte, ok bool) {
	tag, data, ok := varint(data)
	number, wire = int32(tag>>3), tag&7
	var size uint64
	switch {
	case !ok:
	case wire == wireVarint:
		_, data, ok = varint(data)
	case wire == wireBytes:
		size, data, ok = varint(data)
		size = uint64(int(size)) // as on a 32-bit machine
	case wire == wireFixed64:
		size = 8
	case wire == wireFixed32:
		size = 4
	}
	if !ok || size > uint64(len(data)) {
		return 0, 0, nil, nil, false
	}
	if wire == wireBytes {
		content = data[:size]
	}
	return number, wire, content, data[size:], true
}

// varint ignores bits beyond 64.
func varint(data []byte) (x uint64, rest []byte, ok bool) {
	for i, c := range data[:min(len(data), 10)] {
		if x |= uint64(c&0x7f) << (7 * i); c < 0x80 {
			return x, data[i+1:], true
		}
	}
	return 0, nil, false
}

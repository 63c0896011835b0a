package registry

import (
	"fmt"
	"strconv"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apimachinery/pkg/labels"
)

// The functions below read and extend protobuf messages without decoding them. Protobuf parsers
// merge an embedded message that occurs twice, so a resourceVersion can be appended to an
// encoded object.

// Field numbers of an object's metadata, and of fields of ObjectMeta (k8s.io/apimachinery
// pkg/apis/meta/v1/generated.proto).
const (
	fieldMetadata        = 1
	fieldResourceVersion = 6
	fieldLabels          = 11
)

// ResourceVersionSize is the number of bytes that AppendResourceVersion adds.
func ResourceVersionSize(revision int64) int { return 4 + digits(revision) }

// AppendResourceVersion appends the encoding of metadata.resourceVersion to an encoded object.
func AppendResourceVersion(dst []byte, revision int64) []byte {
	n := digits(revision)
	dst = protowire.AppendTag(dst, fieldMetadata, protowire.BytesType)
	dst = append(dst, byte(n+2))
	dst = protowire.AppendTag(dst, fieldResourceVersion, protowire.BytesType)
	dst = append(dst, byte(n))
	return strconv.AppendInt(dst, revision, 10)
}

func digits(n int64) int {
	d := 1
	for n >= 10 {
		n /= 10
		d++
	}
	return d
}

// MetadataBytes returns the encoded ObjectMeta of an encoded object.
func MetadataBytes(value []byte) ([]byte, error) {
	for len(value) > 0 {
		number, body, n := consumeField(value)
		if n < 0 {
			return nil, fmt.Errorf("malformed protobuf: %w", protowire.ParseError(n))
		}
		if number == fieldMetadata && body != nil {
			return body[:len(body):len(body)], nil
		}
		value = value[n:]
	}
	return nil, nil
}

// consumeField is like protowire.ConsumeField, but returns the content of length-delimited
// fields. body is nil for other types.
func consumeField(b []byte) (number protowire.Number, body []byte, n int) {
	// Selectors skip many short strings, whose tag and length have one byte each.
	if len(b) >= 2 && b[0]&0x87 == byte(protowire.BytesType) && b[0] >= 8 && b[1] < 0x80 && int(b[1])+2 <= len(b) {
		n = int(b[1]) + 2
		return protowire.Number(b[0] >> 3), b[2:n], n
	}
	number, typ, tag := protowire.ConsumeTag(b)
	if tag < 0 {
		return 0, nil, tag
	}
	if typ == protowire.BytesType {
		body, n = protowire.ConsumeBytes(b[tag:])
	} else {
		n = protowire.ConsumeFieldValue(number, typ, b[tag:])
	}
	if n < 0 {
		return 0, nil, n
	}
	return number, body, tag + n
}

// wireLabels is an encoded ObjectMeta that implements labels.Labels.
type wireLabels []byte

var _ labels.Labels = wireLabels(nil)

func (w wireLabels) Has(label string) bool { _, ok := w.Lookup(label); return ok }

func (w wireLabels) Get(label string) string { v, _ := w.Lookup(label); return v }

// Lookup returns the value of a label. The string shares the message's memory, which is
// immutable.
func (w wireLabels) Lookup(label string) (string, bool) {
	for b := []byte(w); len(b) > 0; {
		number, body, n := consumeField(b)
		if n < 0 {
			return "", false
		}
		b = b[n:]
		if number != fieldLabels {
			continue
		}
		if key, value := mapEntry(body); key == label {
			return value, true
		}
	}
	return "", false
}

// set returns the labels as a map. Its strings share the message's memory.
func (w wireLabels) set() labels.Set {
	out := labels.Set{}
	for b := []byte(w); len(b) > 0; {
		number, body, n := consumeField(b)
		if n < 0 {
			break
		}
		if b = b[n:]; number == fieldLabels {
			key, value := mapEntry(body)
			out[key] = value
		}
	}
	return out
}

func mapEntry(b []byte) (key, value string) {
	for len(b) > 0 {
		number, body, n := consumeField(b)
		if n < 0 {
			return "", ""
		}
		b = b[n:]
		switch number {
		case 1:
			key = unsafe.String(unsafe.SliceData(body), len(body))
		case 2:
			value = unsafe.String(unsafe.SliceData(body), len(body))
		}
	}
	return key, value
}

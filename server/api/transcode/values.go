package transcode

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// value appends one value: n for a varint, otherwise content.
func (e *encoder) value(v *value, n uint64, content []byte) {
	switch v.kind {
	case kindBool:
		e.out = strconv.AppendBool(e.out, n != 0)
	case kindInt:
		e.out = strconv.AppendInt(e.out, int64(n), 10)
	case kindUint:
		e.out = strconv.AppendUint(e.out, n, 10)
	case kindString, kindResourceVersion:
		e.out = appendString(e.out, content)
	case kindBytes:
		e.out = append(base64.StdEncoding.AppendEncode(append(e.out, '"'), content), '"')
	case kindMessage:
		start := len(e.out)
		e.fields(v.message, content)
		e.enclose(start, '{', '}')
	case kindTime:
		e.time(content)
	case kindQuantity: // stored in its canonical form
		_, _, text, _ := e.next(content)
		e.out = appendString(e.out, text)
	case kindIntOrString:
		e.intOrString(content)
	case kindFields:
		e.fieldsV1(content)
	case kindSchemaOr:
		e.schemaOr(v, content)
	case kindOther:
		into := reflect.New(v.goType)
		if v.goType.Kind() == reflect.Slice { // as the generated code does for the values of a map
			into.Elem().Set(reflect.MakeSlice(v.goType, 0, 0))
		}
		e.decoded(into.Interface().(unmarshaler), content)
	default:
		e.failed = true
	}
}

func (e *encoder) decoded(into unmarshaler, content []byte) {
	err := into.Unmarshal(content)
	js, other := json.Marshal(into)
	e.out, e.failed = append(e.out, js...), e.failed || err != nil || other != nil
}

// schemaOr avoids decoding a schema. Its JSON would be copied for each level of nesting, in buffers that encoding/json keeps.
func (e *encoder) schemaOr(v *value, content []byte) {
	const first, second, allows = "\x0a", "\x12", "\x08\x01" // the tags of messages, and a true field 1
	rest, tag := content, first
	if v.goType == reflect.TypeFor[apiextensionsv1.JSONSchemaPropsOrBool]() {
		rest, tag = bytes.TrimPrefix(content, []byte(allows)), second
	}
	if bytes.HasPrefix(rest, []byte(tag)) {
		if _, _, schema, more := e.next(rest); len(more) == 0 {
			e.value(&value{kind: kindMessage, message: v.message}, 0, schema)
			return
		}
	}
	e.decoded(reflect.New(v.goType).Interface().(unmarshaler), content)
}

// floatLength is that of a double with a tag for which isFloat is true.
const floatLength = 9

func isFloat(tag byte) bool { return tag < 0x80 && tag&7 == 1 }

// float appends the value of a whole field.
func (e *encoder) float(field []byte) {
	if len(field) != floatLength || !isFloat(field[0]) {
		e.failed = true
		return
	}
	js, err := json.Marshal(math.Float64frombits(binary.LittleEndian.Uint64(field[1:])))
	e.out, e.failed = append(e.out, js...), e.failed || err != nil
}

func (e *encoder) time(content []byte) {
	if len(content) == 0 {
		e.out = append(e.out, "null"...)
		return
	}
	number, seconds, _, _ := e.next(content)
	t := time.Unix(int64(seconds), 0).UTC()
	e.failed = e.failed || number != 1 || t.IsZero()
	e.out = append(t.AppendFormat(append(e.out, '"'), time.RFC3339), '"')
}

func (e *encoder) intOrString(content []byte) {
	_, typ, _, content := e.next(content)
	_, n, _, content := e.next(content)
	_, _, text, _ := e.next(content)
	switch intstr.Type(typ) {
	case intstr.Int:
		e.out = strconv.AppendInt(e.out, int64(n), 10)
	case intstr.String:
		e.out = appendString(e.out, text)
	default:
		e.failed = true
	}
}

func (e *encoder) fieldsV1(content []byte) {
	if len(content) > 0 {
		if _, _, raw, _ := e.next(content); isPlainSet(raw) {
			e.out = append(e.out, raw...)
			return
		}
	}
	e.decoded(&metav1.FieldsV1{}, content)
}

// isPlainSet reports whether js is an object of objects that json.Marshal would not change.
func isPlainSet(js []byte) bool {
	if len(js) < 2 || js[0] != '{' {
		return false
	}
	for i, depth := 1, 1; i < len(js); {
		if js[i] == '}' {
			if i, depth = i+1, depth-1; depth == 0 {
				return i == len(js)
			}
			continue
		}
		if js[i-1] == '}' {
			if js[i] != ',' {
				return false
			}
			i++
		}
		if i = skipKey(js, i); i < 0 || depth > maxDepth {
			return false
		}
		depth++
	}
	return false
}

// skipKey returns the index after the key at i, its colon and an opening brace, or -1.
func skipKey(js []byte, i int) int {
	if i == len(js) || js[i] != '"' {
		return -1
	}
	for i++; i+2 < len(js); i++ {
		switch c := js[i]; {
		case plain[c]:
		case c == '\\' && js[i+1] == '"':
			i++
		case c == '"' && js[i+1] == ':' && js[i+2] == '{':
			return i + 3
		default:
			return -1
		}
	}
	return -1
}

// plain has the bytes that json.Marshal never escapes.
var plain = func() (table [256]bool) {
	for c := ' '; c <= '~'; c++ {
		table[c] = c != '"' && c != '\\' && c != '<' && c != '>' && c != '&'
	}
	return table
}()

func appendString(dst, s []byte) []byte {
	for _, c := range s {
		if !plain[c] {
			js, _ := json.Marshal(string(s)) // never fails for a string
			return append(dst, js...)
		}
	}
	return append(append(append(dst, '"'), s...), '"')
}

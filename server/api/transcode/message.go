// Package transcode converts the protobuf of built-in kinds to JSON without decoding it into Go
// values. The result is the same, byte for byte, as that of Unmarshal and json.Marshal.
//
//	js, ok := transcode.For(&corev1.Pod{}).AppendJSON(nil, value, revision, metav1.TypeMeta{}, nil)
//
// It only reads protobuf as the generated code writes it. For anything else it reports false, and
// the caller decodes the value instead.
package transcode

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Message describes how a Go struct is encoded. It is safe for concurrent use.
type Message struct {
	// fields are in the order of JSON.
	fields []field
	// last is the highest field number.
	last int
}

type field struct {
	// key is the JSON before the value, with a comma. It is empty for an inlined struct.
	key string
	value
	// number is the field's number in protobuf, 0 if it has none.
	number int
	shape  shape
	// omitEmpty is set if JSON omits the zero value. For pointers, that is nil.
	omitEmpty bool
}

// shape says how many values a field has.
type shape uint8

const (
	single shape = iota
	pointer
	list
	dictionary
)

// value describes one value of a field.
type value struct {
	kind kind
	// message is set for kindMessage, goType for kindOther, and both for kindSchemaOr.
	message *Message
	goType  reflect.Type
}

type kind uint8

// Kinds up to kindUint are varints in protobuf.
const (
	kindUnsupported kind = iota
	kindBool
	kindInt
	kindUint
	kindString
	kindBytes
	kindMessage
	kindResourceVersion
	kindTime
	kindQuantity
	kindIntOrString
	kindFields
	// kindFloat is only for pointers.
	kindFloat
	// kindSchemaOr is the schema of a definition's items or additional properties, or rarely something else.
	kindSchemaOr
	// kindOther is any other type with its own encoding. Its values are decoded.
	kindOther
)

// messages caches the messages of Go types, so that kinds share them.
var messages struct {
	sync.Mutex
	of map[reflect.Type]*Message
}

// For returns the message of the struct that obj points to.
func For(obj any) *Message {
	messages.Lock()
	defer messages.Unlock()
	if messages.of == nil {
		messages.of = map[reflect.Type]*Message{}
	}
	return messageOf(reflect.TypeOf(obj).Elem())
}

func messageOf(t reflect.Type) *Message {
	if m := messages.of[t]; m != nil {
		return m
	}
	m := &Message{}
	messages.of[t] = m // before the fields, which may refer to it
	var fields []field
	for f := range t.Fields() {
		if f.IsExported() && f.Tag.Get("json") != "-" {
			fields = append(fields, fieldOf(t, f))
			m.last = max(m.last, fields[len(fields)-1].number)
		}
	}
	m.fields = slices.Clone(fields)
	return m
}

func fieldOf(parent reflect.Type, in reflect.StructField) field {
	name, options, _ := strings.Cut(in.Tag.Get("json"), ",")
	var f field
	if words := strings.Split(in.Tag.Get("protobuf"), ","); len(words) > 1 {
		f.number, _ = strconv.Atoi(words[1])
	}
	t := in.Type
	switch {
	case t.Kind() == reflect.Pointer:
		f.shape, t = pointer, t.Elem()
	case t.Kind() == reflect.Map && t.Key().Kind() == reflect.String:
		f.shape, t = dictionary, t.Elem()
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8 && !encodesItself(t):
		f.shape, t = list, t.Elem()
	}
	if f.value = valueOf(t); in.Type == reflect.TypeFor[*float64]() {
		f.kind = kindFloat
	}
	if parent == reflect.TypeFor[metav1.ObjectMeta]() && in.Name == "ResourceVersion" {
		f.kind = kindResourceVersion
	}
	omitZero := strings.Contains(options, "omitzero")
	f.omitEmpty = omitZero || strings.Contains(options, "omitempty") && (f.shape != single || t.Kind() != reflect.Struct)
	inline := name == "" && in.Anonymous
	if f.shape == single && (f.omitEmpty && t.Kind() == reflect.Struct && f.kind != kindTime || f.omitEmpty && f.kind == kindOther) ||
		inline && (f.shape != single || f.kind != kindMessage) {
		// Whether and where JSON has the field depends on its Go value.
		f.kind, f.omitEmpty = kindUnsupported, false
	}
	name = cmp.Or(name, in.Name)
	if !inline {
		f.key = `,"` + name + `":`
	}
	return f
}

func valueOf(t reflect.Type) value {
	switch t {
	case reflect.TypeFor[metav1.Time]():
		return value{kind: kindTime}
	case reflect.TypeFor[resource.Quantity]():
		return value{kind: kindQuantity}
	case reflect.TypeFor[intstr.IntOrString]():
		return value{kind: kindIntOrString}
	case reflect.TypeFor[metav1.FieldsV1]():
		return value{kind: kindFields}
	case reflect.TypeFor[apiextensionsv1.JSONSchemaPropsOrArray](), reflect.TypeFor[apiextensionsv1.JSONSchemaPropsOrBool]():
		return value{kind: kindSchemaOr, goType: t, message: messageOf(reflect.TypeFor[apiextensionsv1.JSONSchemaProps]())}
	}
	switch k := t.Kind(); {
	case encodesItself(t):
		if reflect.PointerTo(t).Implements(reflect.TypeFor[unmarshaler]()) {
			return value{kind: kindOther, goType: t}
		}
	case k == reflect.Struct:
		return value{kind: kindMessage, message: messageOf(t)}
	case k == reflect.String:
		return value{kind: kindString}
	case k == reflect.Bool:
		return value{kind: kindBool}
	case k == reflect.Int32 || k == reflect.Int64:
		return value{kind: kindInt}
	case k == reflect.Uint32 || k == reflect.Uint64:
		return value{kind: kindUint}
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return value{kind: kindBytes}
	}
	return value{}
}

type unmarshaler interface{ Unmarshal([]byte) error }

// encodesItself reports whether a type has its own JSON, or is a message although it is no struct.
func encodesItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Marshaler]()) || t.Kind() != reflect.Struct && p.Implements(reflect.TypeFor[unmarshaler]())
}

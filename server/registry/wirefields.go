package registry

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/selection"

	"skiff/store"
)

// wirePath is the path of protobuf field numbers to a string field of an encoded object.
type wirePath []protowire.Number

// wirePaths returns the paths of string fields of obj's type, given by names such as
// "spec.nodeName".
func wirePaths(obj Object, names []string) (map[string]wirePath, error) {
	paths := make(map[string]wirePath, len(names))
	for _, name := range names {
		typ := reflect.TypeOf(obj).Elem()
		var path wirePath
		for part := range strings.SplitSeq(name, ".") {
			number, next, ok := wireField(typ, part)
			if !ok {
				return nil, fmt.Errorf("%T has no field %s", obj, name)
			}
			path, typ = append(path, number), next
		}
		if typ.Kind() != reflect.String {
			return nil, fmt.Errorf("field %s of %T is not a string", name, obj)
		}
		paths[name] = path
	}
	return paths, nil
}

// wireField returns the protobuf number and the type of the struct field with the given JSON
// name, from tags such as `json:"nodeName,omitempty" protobuf:"bytes,10,opt,name=nodeName"`.
func wireField(typ reflect.Type, name string) (number protowire.Number, field reflect.Type, ok bool) {
	if typ.Kind() != reflect.Struct {
		return 0, nil, false
	}
	for f := range typ.Fields() {
		if own, _, _ := strings.Cut(f.Tag.Get("json"), ","); own != name {
			continue
		}
		tag := strings.Split(f.Tag.Get("protobuf"), ",")
		if len(tag) < 2 {
			return 0, nil, false
		}
		n, err := strconv.ParseInt(tag[1], 10, 32)
		return protowire.Number(n), f.Type, err == nil
	}
	return 0, nil, false
}

// read returns the string field of an encoded object, "" if it is not set. The string shares the
// object's memory, which is immutable. Stored objects have each field only once, so read stops
// at the first match.
func (w wirePath) read(value []byte) string {
	for len(value) > 0 {
		number, body, n := consumeField(value)
		switch {
		case n < 0:
			return ""
		case number != w[0] || body == nil:
			value = value[n:]
		case len(w) == 1:
			return unsafe.String(unsafe.SliceData(body), len(body))
		default:
			return w[1:].read(body)
		}
	}
	return ""
}

// term is a condition of a field selector that can be checked without decoding the object.
type term struct {
	field string
	// path is the field's path in the object, nil if the field is part of the key.
	path  wirePath
	value string
	// not inverts the condition.
	not bool
}

// term converts a requirement. The second result is false if the object has to be decoded to
// check it.
func (s *Store) term(r fields.Requirement) (term, bool) {
	t := term{field: r.Field, path: s.wire[r.Field], value: r.Value, not: r.Operator == selection.NotEquals}
	return t, t.path != nil || r.Field == "metadata.name" || r.Field == "metadata.namespace"
}

func (t term) holds(s *Store, key string, value []byte) bool {
	var got string
	switch {
	case t.path != nil:
		got = t.path.read(value)
	case t.field == "metadata.name":
		_, got = s.Name(key)
	default:
		got, _ = s.Name(key)
	}
	return (got == t.value) != t.not
}

// indexedField returns the value that the selector requires of Resource.IndexedField, nil if it
// allows several.
func (s *Store) indexedField(m match) *store.Field {
	for _, t := range m.terms {
		if t.field == s.res.IndexedField && t.path != nil && !t.not {
			read := func(_ string, value []byte) (string, bool) { return t.path.read(value), true }
			return &store.Field{Name: t.field, Read: read, Value: t.value}
		}
	}
	return nil
}

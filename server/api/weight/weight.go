// Package weight estimates the memory that an encoded object takes once it is decoded, without decoding it.
// The length of an encoding says little about that: `{},` is a Container of 400 bytes, and five validation errors.
//
// A weight is in bytes. It is the sum of the strings, of the Go values behind pointers and in lists and maps,
// and of Item for each of their items.
package weight

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"sync"
)

const (
	// Item stands for what others derive from an item of a list or map: errors, managed fields, indexes.
	Item = 128
	// Max is the weight of the largest object. So all lists and maps of an object together have fewer
	// than Max/Item items.
	Max = 8 << 20
	// MaxUntyped replaces Max for JSON without a Go type, which takes more memory for the same content.
	MaxUntyped = 2 * Max
)

// shape describes a Go type. The nil shape is that of values that a decoder skips.
type shape struct {
	// allocated is the size of what a pointer points to.
	allocated int64
	// list and object are the shapes of the items of a slice and of a map, and item is the weight of an empty one.
	list, object *shape
	item         int64
	// group is what the first entry of a map allocates for the next seven.
	group int64
	// names and numbers are the fields of a struct in JSON and in protobuf.
	names   map[string]*shape
	numbers map[int32]*shape
	// scalar is true for numbers and booleans.
	scalar bool
	// custom is true if the type decodes JSON itself, and raw if it keeps JSON that is decoded later.
	custom, raw bool
}

// untyped is the shape of any.
var untyped = &shape{custom: true}

// shapes has the complete shapes by type. It is filled as kinds are used.
var shapes sync.Map

var building struct {
	sync.Mutex
	shapes map[reflect.Type]*shape
}

// shapeOf returns the shape of the type of v, or untyped for nil.
func shapeOf(v any) *shape {
	t := reflect.TypeOf(v)
	if t == nil {
		return untyped
	}
	if s, ok := shapes.Load(t); ok {
		return s.(*shape)
	}
	building.Lock()
	defer building.Unlock()
	if building.shapes == nil {
		building.shapes = map[reflect.Type]*shape{}
	}
	s := build(t)
	shapes.Store(t, s)
	return s
}

func build(t reflect.Type) *shape {
	if s := building.shapes[t]; s != nil {
		return s
	}
	s := &shape{}
	building.shapes[t] = s
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
		s.allocated = int64(t.Size())
	}
	s.custom = t.Kind() == reflect.Interface || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
	s.raw = t.Name() == "RawExtension"
	switch t.Kind() {
	case reflect.Slice:
		if t.Elem().Kind() != reflect.Uint8 {
			s.list, s.item = build(t.Elem()), Item+int64(t.Elem().Size())
		}
	case reflect.Map:
		slot := int64(t.Key().Size() + t.Elem().Size())
		s.object, s.item, s.group = build(t.Elem()), Item+slot, 7*slot
	case reflect.Struct:
		s.names, s.numbers = map[string]*shape{}, map[int32]*shape{}
		s.addFields(t, false)
	case reflect.String, reflect.Interface:
	default:
		s.scalar = true
	}
	return s
}

// addFields adds the fields of a struct. JSON, unlike protobuf, has those of an inlined one in the same object.
func (s *shape) addFields(t reflect.Type, inlined bool) {
	for f := range t.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case name == "" && f.Anonymous && f.Type.Kind() == reflect.Struct:
			s.addFields(f.Type, true)
		case name != "" && name != "-":
			s.names[name] = build(f.Type)
		}
		if words := strings.Split(f.Tag.Get("protobuf"), ","); len(words) > 1 && !inlined {
			number, _ := strconv.ParseInt(words[1], 10, 32) // generated code depends on it
			s.numbers[int32(number)] = build(f.Type)
		}
	}
}

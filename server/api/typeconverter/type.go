// Package typeconverter describes the structure of kinds as server-side apply needs it: which
// lists have keys, and which maps and structs are atomic.
//
//	c := typeconverter.New(version.New, version.Schema)
//	value, err := c.ObjectToTyped(obj)
//
// Upstream parses the OpenAPI documents of all kinds at the start. Here, a built-in kind's Type is
// derived from its Go type at first use, with the few markers that Go types lack (markers.txt).
// After a change of the k8s.io versions in go.mod, regenerate these:
//
//	go test ./server/api/typeconverter -update
package typeconverter

import (
	"slices"
	"strings"

	"sigs.k8s.io/structured-merge-diff/v6/schema"
)

// Type describes a value. If more than one of Scalar, List and Map is set, the value can have any
// of these forms. Types are shared and must not be modified.
type Type struct {
	Scalar schema.Scalar
	List   *List
	Map    *Map
	// Marshaler is set for Go types that have their own JSON encoding, such as quantities.
	Marshaler bool
}

// List describes a list. One that is not atomic and has no keys is a set.
type List struct {
	Elem   *Type
	Atomic bool
	// Keys are the sorted names of the fields that identify an element.
	Keys []string
}

// Map describes a struct or a map.
type Map struct {
	// Fields are sorted by name.
	Fields []Field
	// Elem is the type of all other keys, or nil if there are none.
	Elem   *Type
	Atomic bool
}

// Field is a field of a struct.
type Field struct {
	Name string
	Type *Type
	// Default replaces a missing value in the key of a list's element.
	Default any
	// Index, OmitEmpty and OmitZero describe the field in a Go struct.
	Index               []int
	OmitEmpty, OmitZero bool
}

// Field returns the field with this name, or nil.
func (m *Map) Field(name string) *Field {
	low, high := 0, len(m.Fields)
	for low < high {
		switch i := (low + high) / 2; strings.Compare(m.Fields[i].Name, name) {
		case 0:
			return &m.Fields[i]
		case -1:
			low = i + 1
		default:
			high = i
		}
	}
	return nil
}

// Of returns the type of a key's value, or nil if the key is not allowed.
func (m *Map) Of(name string) *Type {
	if f := m.Field(name); f != nil {
		return f.Type
	}
	return m.Elem
}

func (m *Map) sort() {
	slices.SortFunc(m.Fields, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
}

// The names that structured-merge-diff has for values without a schema.
const (
	untypedName = "__untyped_atomic_"
	deducedName = "__untyped_deduced_"
)

var (
	stringType  = &Type{Scalar: schema.String}
	numberType  = &Type{Scalar: schema.Numeric}
	booleanType = &Type{Scalar: schema.Boolean}
	// untyped is any value, owned as a whole. In deduced, the keys of maps are owned separately.
	untyped, deduced = anyTypes()
)

func anyTypes() (untyped, deduced *Type) {
	untyped, deduced = &Type{Scalar: schema.Untyped}, &Type{Scalar: schema.Untyped}
	untyped.List, untyped.Map = &List{Elem: untyped, Atomic: true}, &Map{Elem: untyped, Atomic: true}
	deduced.List, deduced.Map = untyped.List, &Map{Elem: deduced}
	return untyped, deduced
}

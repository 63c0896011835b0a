package typeconverter

import (
	"cmp"
	_ "embed" // markers.txt
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/structured-merge-diff/v6/schema"
)

// markers has sorted lines with a type's model name, a field ("." for the type itself), a marker
// and its argument.
//
//go:embed markers.txt
var markers string

// structs caches the types of Go structs, so that kinds share them.
var structs struct {
	sync.Mutex
	types map[reflect.Type]*Type
}

// OfStruct returns the type of a Go struct.
func OfStruct(t reflect.Type) *Type {
	structs.Lock()
	defer structs.Unlock()
	if structs.types == nil {
		structs.types = map[reflect.Type]*Type{}
	}
	return ofGo(t)
}

// ofGo returns the type of a Go type. Unless markers say otherwise, lists are atomic, and maps and
// structs are not.
func ofGo(t reflect.Type) *Type {
	switch t.Kind() {
	case reflect.Pointer:
		return ofGo(t.Elem())
	case reflect.String:
		return stringType
	case reflect.Bool:
		return booleanType
	case reflect.Interface:
		return deduced
	case reflect.Map:
		return &Type{Map: &Map{Elem: ofGo(t.Elem())}}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return stringType
		}
		return &Type{List: &List{Elem: ofGo(t.Elem()), Atomic: true}}
	case reflect.Struct:
		if structs.types[t] == nil {
			addStruct(t)
		}
		return structs.types[t]
	}
	return numberType
}

func addStruct(t reflect.Type) {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) {
		own := ofMarshaler(t)
		own.Marshaler = true
		structs.types[t] = &own
		return
	}
	m := &Map{}
	structs.types[t] = &Type{Map: m} // before the fields, which may refer to it
	m.Fields = slices.Clone(appendFields(nil, t, nil))
	m.sort()
	if len(m.Fields) == 0 {
		m.Elem = deduced
	}
	prefix := "\n" + modelName(t) + " "
	for _, rest, found := strings.Cut(markers, prefix); found; rest, found = strings.CutPrefix(rest, prefix) {
		end := strings.IndexByte(rest, '\n')
		m.mark(strings.SplitN(rest[:end], " ", 3))
		rest = rest[end:]
	}
}

func ofMarshaler(t reflect.Type) Type {
	switch t {
	case reflect.TypeFor[metav1.Time](), reflect.TypeFor[metav1.MicroTime](), reflect.TypeFor[resource.Quantity](), reflect.TypeFor[intstr.IntOrString]():
		return Type{Scalar: schema.Untyped}
	case reflect.TypeFor[metav1.Duration]():
		return *stringType
	case reflect.TypeFor[metav1.FieldsV1]():
		return Type{Map: deduced.Map}
	case reflect.TypeFor[runtime.RawExtension]():
		return *untyped
	}
	return *deduced
}

func appendFields(fields []Field, t reflect.Type, index []int) []Field {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		index := append(slices.Clip(index), i)
		switch {
		case name == "-" || !f.IsExported():
		case name == "" && f.Anonymous:
			fields = appendFields(fields, f.Type, index)
		default:
			name = cmp.Or(name, f.Name)
			fields = append(fields, Field{
				Name: name, Type: ofGo(f.Type), Index: index,
				OmitEmpty: strings.Contains(options, "omitempty"), OmitZero: strings.Contains(options, "omitzero"),
			})
		}
	}
	return fields
}

// modelName returns a type's name in OpenAPI documents, such as "io.k8s.api.core.v1.Pod".
func modelName(t reflect.Type) string {
	return "io.k8s" + strings.ReplaceAll(strings.TrimPrefix(t.PkgPath(), "k8s.io"), "/", ".") + "." + t.Name()
}

// mark applies the words of a line in markers.txt that follow the model name.
func (m *Map) mark(words []string) {
	if words[0] == "." {
		m.Atomic = true
		return
	}
	f := m.Field(words[0])
	switch words[1] {
	case "set":
		f.Type.List.Atomic = false
	case "keys":
		f.Type.List.Atomic, f.Type.List.Keys = false, strings.Split(words[2], ",")
	case "default":
		_ = kjson.UnmarshalCaseSensitivePreserveInts([]byte(words[2]), &f.Default) // the file is generated
	case "atomic", "granular":
		own := *f.Type.Map // other fields of this type keep their behavior
		own.Atomic = words[1] == "atomic"
		f.Type = &Type{Map: &own}
	}
}

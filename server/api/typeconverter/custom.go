package typeconverter

import (
	"errors"
	"reflect"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/structured-merge-diff/v6/schema"

	"skiff/internal/kube/protofield"
)

// sizedType is the type of a custom resource.
type sizedType struct {
	*Type
	size int
}

// Size implements memory.Sized.
func (t sizedType) Size() int { return t.size }

// fieldSize is about what a Field and its Type take, in bytes.
const fieldSize = 160

// sizeOf returns the memory of a result of ofSchema, without what it shares with others.
func sizeOf(t *Type) (n int) {
	if t == nil || t == untyped || t == deduced {
		return 0
	}
	if t.List != nil {
		n += sizeOf(t.List.Elem)
	}
	if t.Map != nil {
		n += sizeOf(t.Map.Elem)
		for _, f := range t.Map.Fields {
			if f.Index == nil { // not of a Go struct
				n += fieldSize + sizeOf(f.Type)
			}
		}
	}
	return n
}

// Field numbers in k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1/generated.proto.
const (
	fieldType        = 5 // of JSONSchemaProps
	fieldFormat      = 6
	fieldDefault     = 8
	fieldItems       = 24
	fieldProperties  = 29
	fieldAdditional  = 30
	fieldPreserve    = 38
	fieldEmbedded    = 39
	fieldListMapKeys = 41
	fieldListType    = 42
	fieldMapType     = 43

	fieldKey, fieldValue               = 1, 2 // of an entry of a map
	fieldAllows, fieldAdditionalSchema = 1, 2 // of JSONSchemaPropsOrBool
	fieldItemSchema                    = 1    // of JSONSchemaPropsOrArray
	fieldRaw                           = 1    // of JSON
)

// node is what one level of a schema says about the structure of its values. The levels below it are still encoded: in
// upstream's types, a large schema would take 30 MiB on its way to a Type.
type node struct {
	typ, format, listType, mapType string
	keys                           []string
	properties                     [][]byte
	items, additional, defaultJSON []byte
	preserve, embedded             bool
}

// nodeOf decodes the top of a JSONSchemaProps. preserve is set if a level above it preserves unknown fields.
func nodeOf(encoded []byte, preserve bool) *node {
	n := &node{preserve: preserve}
	protofield.Each(encoded, func(number protowire.Number, body, whole []byte) {
		switch number {
		case fieldType:
			n.typ = string(body)
		case fieldFormat:
			n.format = string(body)
		case fieldDefault:
			n.defaultJSON = protofield.First(body, fieldRaw)
		case fieldItems:
			n.items = protofield.First(body, fieldItemSchema)
		case fieldProperties:
			n.properties = append(n.properties, body)
		case fieldAdditional:
			n.additional = body
		case fieldPreserve:
			n.preserve = n.preserve || protofield.True(whole)
		case fieldEmbedded:
			n.embedded = protofield.True(whole)
		case fieldListMapKeys:
			n.keys = append(n.keys, string(body))
		case fieldListType:
			n.listType = string(body)
		case fieldMapType:
			n.mapType = string(body)
		}
	})
	return n
}

// ofSchema returns the type of a custom resource, by the rules of kube-openapi's schemaconv. Without a schema, all fields
// are allowed.
func ofSchema(encoded []byte) (*Type, error) {
	root := &node{typ: "object"}
	if encoded != nil {
		root = nodeOf(encoded, false)
	}
	t := root.toType()
	if t.Map == nil {
		return nil, errors.New("the root of the schema is not an object")
	}
	t.Map.addMetadata()
	return t, nil
}

func (n *node) toType() *Type {
	switch {
	case n.typ == "":
		return &Type{Scalar: schema.Untyped, List: n.toList(), Map: n.toMap()}
	case n.typ == "object":
		return &Type{Map: n.toMap()}
	case n.typ == "array":
		return &Type{List: n.toList()}
	case n.typ == "integer" || n.typ == "number":
		return numberType
	case n.typ == "boolean":
		return booleanType
	case n.typ == "string" && (n.format == "" || n.format == "byte"):
		return stringType
	}
	return &Type{Scalar: schema.Untyped}
}

func (n *node) toList() *List {
	l := &List{Elem: untyped, Atomic: n.listType != "set" && n.listType != "map", Keys: slices.Sorted(slices.Values(n.keys))}
	if n.items != nil {
		l.Elem = nodeOf(n.items, n.preserve).toType()
	}
	return l
}

func (n *node) toMap() *Map {
	m := &Map{Elem: n.otherKeys(), Atomic: n.mapType == "atomic", Fields: make([]Field, len(n.properties))}
	for i, entry := range n.properties {
		property := nodeOf(protofield.First(entry, fieldValue), n.preserve)
		m.Fields[i] = Field{Name: string(protofield.First(entry, fieldKey)), Type: property.toType()}
		if property.defaultJSON != nil {
			_ = kjson.UnmarshalCaseSensitivePreserveInts(property.defaultJSON, &m.Fields[i].Default) // the definition was validated
		}
	}
	if m.sort(); n.embedded {
		m.addMetadata()
	}
	return m
}

// otherKeys returns the type of the keys that are not properties, nil if there can be none.
func (n *node) otherKeys() *Type {
	if values := protofield.First(n.additional, fieldAdditionalSchema); values != nil {
		return nodeOf(values, n.preserve).toType()
	}
	allowed := n.preserve || len(n.properties) == 0
	protofield.Each(n.additional, func(number protowire.Number, _, whole []byte) {
		if number == fieldAllows {
			allowed = protofield.True(whole)
		}
	})
	if allowed {
		return deduced
	}
	return nil
}

// addMetadata sets the fields that every resource has.
func (m *Map) addMetadata() {
	m.Fields = slices.DeleteFunc(m.Fields, func(f Field) bool { return f.Name == "apiVersion" || f.Name == "kind" || f.Name == "metadata" })
	m.Fields = append(m.Fields, Field{Name: "apiVersion", Type: stringType}, Field{Name: "kind", Type: stringType},
		Field{Name: "metadata", Type: OfStruct(reflect.TypeFor[metav1.ObjectMeta]())})
	m.sort()
}

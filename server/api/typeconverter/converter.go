package typeconverter

import (
	"errors"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"weak"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/structured-merge-diff/v6/schema"
	"sigs.k8s.io/structured-merge-diff/v6/typed"

	"skiff/internal/host/memory"
)

// Converter is the managedfields.TypeConverter of one version of a kind. It does not look at the
// kind of the objects that it converts. It is safe for concurrent use.
type Converter struct {
	newObject  func() runtime.Object
	structural func() ([]byte, error)
	// The type is in loaded, or in custom if that belongs to a set.
	loaded atomic.Pointer[Type]
	custom memory.Slot[sizedType]
	set    *memory.WorkingSet

	mu sync.Mutex
	// schema is several times larger than the Type, rarely needed and quickly made.
	schema weak.Pointer[schema.Schema]
}

// New returns the converter for the objects that newObject creates. If these are unstructured,
// structural returns their schema as a JSONSchemaProps in protobuf; it may be nil.
// Neither is called before the first use.
func New(newObject func() runtime.Object, structural func() ([]byte, error)) *Converter {
	return &Converter{newObject: newObject, structural: structural}
}

// In makes a new converter keep the type of a custom resource in a working set, instead of for ever.
func (c *Converter) In(set *memory.WorkingSet) *Converter {
	c.set = set
	return c
}

// Type returns the type of the objects. After an error, the next call tries again.
func (c *Converter) Type() (*Type, error) {
	if t := c.kept(); t != nil {
		return t, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.kept(); t != nil {
		return t, nil
	}
	t, err := c.load()
	switch {
	case err != nil:
	case c.set != nil && c.structural != nil:
		c.custom.Store(c.set, sizedType{t, sizeOf(t)})
	default:
		c.loaded.Store(t)
	}
	return t, err
}

func (c *Converter) kept() *Type {
	if t := c.loaded.Load(); t != nil {
		return t
	}
	t, _ := c.custom.Load(c.set)
	return t.Type
}

func (c *Converter) load() (*Type, error) {
	obj := c.newObject()
	if _, ok := obj.(runtime.Unstructured); !ok {
		return OfStruct(reflect.TypeOf(obj)), nil
	}
	if c.structural == nil {
		return ofSchema(nil)
	}
	s, err := c.structural()
	if err != nil {
		return nil, err
	}
	return ofSchema(s)
}

// ObjectToTyped implements managedfields.TypeConverter.
func (c *Converter) ObjectToTyped(obj runtime.Object, opts ...typed.ValidationOptions) (*typed.TypedValue, error) {
	t, err := c.Type()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	s := c.schema.Value()
	if s == nil {
		s = schemaOf(t)
		c.schema = weak.Make(s)
	}
	c.mu.Unlock()
	parser := typed.ParseableType{Schema: s, TypeRef: schema.TypeRef{NamedType: &s.Types[0].Name}}
	if u, ok := obj.(runtime.Unstructured); ok {
		return parser.FromUnstructured(u.UnstructuredContent(), opts...)
	}
	return parser.FromStructured(obj, opts...)
}

// TypedToObject implements managedfields.TypeConverter. The result is unstructured.
func (*Converter) TypedToObject(value *typed.TypedValue) (runtime.Object, error) {
	content, ok := value.AsValue().Unstructured().(map[string]any)
	if !ok {
		return nil, errors.New("the value is not an object")
	}
	return &unstructured.Unstructured{Object: content}, nil
}

// schemaOf converts a type for structured-merge-diff. It is the schema's first named type.
func schemaOf(t *Type) *schema.Schema {
	b := schemaBuilder{schema: &schema.Schema{}, names: map[*Type]*string{}}
	b.ref(t)
	return b.schema
}

type schemaBuilder struct {
	schema *schema.Schema
	names  map[*Type]*string
}

// ref returns the reference to a type. Structs get names, because they can be recursive, and
// because the library compares inlined types in depth for each value.
func (b schemaBuilder) ref(t *Type) schema.TypeRef {
	var name string
	switch {
	case t == nil:
		return schema.TypeRef{}
	case b.names[t] != nil:
		return schema.TypeRef{NamedType: b.names[t]}
	case t == untyped:
		name = untypedName
	case t == deduced:
		name = deducedName
	case t.Map != nil && len(t.Map.Fields) > 0:
		name = strconv.Itoa(len(b.names))
	default:
		return schema.TypeRef{Inlined: b.atom(t)}
	}
	b.names[t] = &name
	i := len(b.schema.Types)
	b.schema.Types = append(b.schema.Types, schema.TypeDef{Name: name})
	atom := b.atom(t)
	b.schema.Types[i].Atom = atom
	return schema.TypeRef{NamedType: &name}
}

func (b schemaBuilder) atom(t *Type) (a schema.Atom) {
	if t.Scalar != "" {
		a.Scalar = &t.Scalar
	}
	if l := t.List; l != nil {
		a.List = &schema.List{ElementType: b.ref(l.Elem), ElementRelationship: schema.Associative, Keys: l.Keys}
		if l.Atomic {
			a.List.ElementRelationship = schema.Atomic
		}
	}
	if m := t.Map; m != nil {
		a.Map = &schema.Map{ElementType: b.ref(m.Elem)}
		if m.Atomic {
			a.Map.ElementRelationship = schema.Atomic
		}
		for _, f := range m.Fields {
			a.Map.Fields = append(a.Map.Fields, schema.StructField{Name: f.Name, Type: b.ref(f.Type), Default: f.Default})
		}
	}
	return a
}

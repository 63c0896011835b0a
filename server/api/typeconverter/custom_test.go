package typeconverter

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structuralschema "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/kube-openapi/pkg/schemaconv"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/structured-merge-diff/v6/schema"
	"sigs.k8s.io/yaml"
)

const everyStructure = `{type: object, properties: {
metadata: {type: object}, any: {x-kubernetes-preserve-unknown-fields: true}, either: {x-kubernetes-int-or-string: true}, empty: {type: object},
text: {type: string}, bytes: {type: string, format: byte}, time: {type: string, format: date-time},
count: {type: integer, format: int32}, ratio: {type: number, default: 0.5}, flag: {type: boolean, nullable: true},
plain: {type: array, items: {type: string}}, atomic: {type: array, x-kubernetes-list-type: atomic, items: {type: string}},
set: {type: array, x-kubernetes-list-type: set, items: {type: integer}},
keyed: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [port, name], items: {type: object, properties: {
  name: {type: string}, port: {type: integer, default: 80}}}},
labels: {type: object, x-kubernetes-map-type: atomic, additionalProperties: {type: string}},
granular: {type: object, x-kubernetes-map-type: granular, additionalProperties: true, properties: {a: {type: string}}},
none: {type: object, additionalProperties: false},
closed: {type: object, properties: {a: {type: string}}},
open: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {
  list: {type: array, items: {type: object, properties: {a: {type: string}}}},
  map: {type: object, additionalProperties: {type: object, properties: {a: {type: string}}}}}},
template: {type: object, x-kubernetes-embedded-resource: true, properties: {kind: {type: string, default: Pod}, spec: {type: object}}}}}`

// TestLikeSchemaconv compares types with those that upstream's code derives. SKIFF_DEFINITIONS can name a directory with
// further definitions in JSON.
func TestLikeSchemaconv(t *testing.T) {
	var props apiextensionsv1.JSONSchemaProps
	if err := yaml.UnmarshalStrict([]byte(everyStructure), &props); err != nil {
		t.Fatal(err)
	}
	compareTypes(t, "everyStructure", &props)
	dir := os.Getenv("SKIFF_DEFINITIONS")
	if dir == "" {
		return
	}
	files, _ := filepath.Glob(dir + "/*.json") // the pattern is valid
	for _, file := range files {
		var d apiextensionsv1.CustomResourceDefinition
		js, err := os.ReadFile(file)
		if err != nil || json.Unmarshal(js, &d) != nil {
			t.Fatal("cannot read", file, err)
		}
		for _, v := range d.Spec.Versions {
			compareTypes(t, d.Name, v.Schema.OpenAPIV3Schema)
		}
	}
}

func compareTypes(t *testing.T, name string, props *apiextensionsv1.JSONSchemaProps) {
	check := func(err error) {
		if err != nil {
			t.Fatal(name, err)
		}
	}
	var internal apiextensions.JSONSchemaProps
	check(apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(props, &internal, nil))
	structural, err := structuralschema.NewStructural(&internal)
	check(err)
	converted, err := schemaconv.ToSchemaFromOpenAPI(map[string]*spec.Schema{name: structural.ToKubeOpenAPI()}, false)
	check(err)
	root, _ := converted.FindNamedType(name)
	want := ofRef(schema.TypeRef{Inlined: root.Atom}, structural)
	want.Map.addMetadata()
	encoded, err := props.Marshal()
	check(err)
	got, err := ofSchema(encoded)
	check(err)
	for _, f := range want.Map.Fields {
		if !reflect.DeepEqual(got.Map.Field(f.Name), &f) {
			t.Errorf("%s: the type of %s differs", name, f.Name)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: the type differs", name)
	}
}

// ofRef converts the result of schemaconv for s. The only named types are those for values without a schema.
func ofRef(ref schema.TypeRef, s *structuralschema.Structural) *Type {
	atom := ref.Inlined
	if ref.NamedType != nil || atom == (schema.Atom{}) {
		return map[string]*Type{untypedName: untyped, deducedName: deduced}[ptr.Deref(ref.NamedType, "")]
	}
	t := &Type{Scalar: ptr.Deref(atom.Scalar, "")}
	if l := atom.List; l != nil {
		t.List = &List{Elem: ofRef(l.ElementType, s.Items), Atomic: l.ElementRelationship == schema.Atomic, Keys: slices.Sorted(slices.Values(l.Keys))}
	}
	if m := atom.Map; m != nil {
		additional := ptr.Deref(s.AdditionalProperties, structuralschema.StructuralOrBool{}).Structural
		t.Map = &Map{Elem: ofRef(m.ElementType, additional), Atomic: m.ElementRelationship == schema.Atomic, Fields: []Field{}}
		for _, f := range m.Fields {
			t.Map.Fields = append(t.Map.Fields, Field{Name: f.Name, Type: ofRef(f.Type, new(s.Properties[f.Name])), Default: f.Default})
		}
		if t.Map.sort(); s.XEmbeddedResource {
			t.Map.addMetadata()
		}
	}
	return t
}

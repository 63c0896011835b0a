package openapi

import (
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
)

// props is a schema. In JSON, those of definitions already are OpenAPI v3.
type props = apiextensionsv1.JSONSchemaProps

// dialect is a version of OpenAPI. Its value is the prefix of references to schemas.
type dialect string

const (
	v2 dialect = "#/definitions/"
	v3 dialect = "#/components/schemas/"
)

// metaV1 is the prefix of the names of the schemas that all kinds share.
const metaV1 = "io.k8s.apimachinery.pkg.apis.meta.v1."

// ref returns a reference to a schema.
func (d dialect) ref(name string) *props { return &props{Ref: new(string(d) + name)} }

// describedRef returns a reference with a description. OpenAPI v3 ignores what stands beside one.
func (d dialect) describedRef(name, description string) props {
	if d == v3 {
		return props{Description: description, AllOf: []props{*d.ref(name)}}
	}
	return props{Description: description, Ref: d.ref(name).Ref}
}

// customResource is one served version of a definition.
type customResource struct {
	definition *definition
	version    *apiextensionsv1.CustomResourceDefinitionVersion
	kind, list schema.GroupVersionKind
}

func servedVersions(d *definition) []customResource {
	var all []customResource
	for i := range d.Spec.Versions {
		if v := &d.Spec.Versions[i]; v.Served {
			gv, names := schema.GroupVersion{Group: d.Spec.Group, Version: v.Name}, &d.Status.AcceptedNames
			all = append(all, customResource{d, v, gv.WithKind(names.Kind), gv.WithKind(names.ListKind)})
		}
	}
	return all
}

// schemaName returns the name of a kind's schema, such as "com.example.v1.Toy".
func schemaName(kind schema.GroupVersionKind) string {
	parts := strings.Split(kind.Group, ".")
	slices.Reverse(parts)
	return strings.Join(append(parts, kind.Version, kind.Kind), ".")
}

// kindSchema is the schema of a kind.
type kindSchema struct {
	props
	Kinds      []metav1.GroupVersionKind `json:"x-kubernetes-group-version-kind"`
	Selectable []selectableField         `json:"x-kubernetes-selectable-fields,omitempty"`
}

type selectableField struct {
	Path string `json:"fieldPath"`
}

// schemas returns the schemas of the kind and of its list, by name. It modifies the definition.
func (r customResource) schemas(d dialect) members {
	var selectable []selectableField
	for _, f := range r.version.SelectableFields {
		selectable = append(selectable, selectableField{strings.TrimPrefix(f.JSONPath, ".")})
	}
	return members{
		schemaName(r.kind): kindSchema{r.objectSchema(d), []metav1.GroupVersionKind{metav1.GroupVersionKind(r.kind)}, selectable},
		schemaName(r.list): kindSchema{r.listSchema(d), []metav1.GroupVersionKind{metav1.GroupVersionKind(r.list)}, selectable},
	}
}

func (r customResource) objectSchema(d dialect) props {
	anyObject := props{Type: "object"}
	if r.version.Schema == nil || r.version.Schema.OpenAPIV3Schema == nil {
		return anyObject
	}
	s := r.version.Schema.OpenAPIV3Schema
	if d == v2 && (preservesUnknown(s) || r.definition.Spec.PreserveUnknownFields) {
		return anyObject // clients of v2 reject unknown fields as soon as there is a known one
	}
	if d == v2 {
		walk(s, restrictToV2)
	} else {
		walk(s, unfoldIntOrString)
	}
	d.addMetadata(s, typeDescriptions())
	walk(s, d.completeEmbedded)
	return *s
}

func (r customResource) listSchema(d dialect) props {
	s := props{Type: "object", Description: r.list.Kind + " is a list of " + r.kind.Kind, Required: []string{"items"}}
	d.addMetadata(&s, typeDescriptions())
	s.Properties["metadata"] = d.describedRef(metaV1+"ListMeta", metav1.PartialObjectMetadataList{}.SwaggerDoc()["metadata"])
	s.Properties["items"] = props{
		Type: "array", Items: &apiextensionsv1.JSONSchemaPropsOrArray{Schema: d.ref(schemaName(r.kind))},
		Description: "List of " + r.definition.Spec.Names.Plural + ". More info: " + conventions,
	}
	return s
}

const conventions = "https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md"

func typeDescriptions() map[string]string { return metav1.TypeMeta{}.SwaggerDoc() }

// addMetadata adds the fields that every object has. descriptions has those of apiVersion and kind.
func (d dialect) addMetadata(s *props, descriptions map[string]string) {
	if s.Properties == nil {
		s.Properties = map[string]props{}
	}
	for _, name := range []string{"apiVersion", "kind"} {
		s.Properties[name] = props{Type: "string", Description: descriptions[name]}
	}
	s.Properties["metadata"] = d.describedRef(metaV1+"ObjectMeta", metav1.PartialObjectMetadata{}.SwaggerDoc()["metadata"])
}

// completeEmbedded adds the fields of every object to the schema of an embedded one.
func (d dialect) completeEmbedded(s *props) {
	if !s.XEmbeddedResource || d == v2 && preservesUnknown(s) {
		return
	}
	d.addMetadata(s, map[string]string{
		"apiVersion": "apiVersion defines the versioned schema of this representation of an object. More info: " + conventions + "#resources",
		"kind":       "kind is a string value representing the type of this object. In CamelCase. More info: " + conventions + "#types-kinds",
	})
	for _, name := range []string{"kind", "apiVersion"} {
		if !slices.Contains(s.Required, name) {
			s.Required = append(s.Required, name)
		}
	}
}

func preservesUnknown(s *props) bool { return ptr.Deref(s.XPreserveUnknownFields, false) }

// walk calls change for a schema, and then for the schemas of its fields and elements.
func walk(s *props, change func(*props)) {
	if s == nil {
		return
	}
	change(s)
	for name, field := range s.Properties {
		walk(&field, change)
		s.Properties[name] = field
	}
	if s.Items != nil {
		walk(s.Items.Schema, change)
	}
	if s.AdditionalProperties != nil {
		walk(s.AdditionalProperties.Schema, change)
	}
}

// restrictToV2 removes what OpenAPI v2 cannot express. Clients validate with the result, so it must
// allow at least as much as the original.
func restrictToV2(s *props) {
	s.AllOf, s.AnyOf, s.OneOf, s.Not, s.Default = nil, nil, nil, nil, nil
	if s.Nullable || preservesUnknown(s) {
		s.Items, s.Properties = nil, nil
		if s.Nullable || s.Type == "object" || s.Type == "array" {
			s.Type, s.Nullable = "", false
		}
	}
	// Clients take null for a missing field.
	s.Required = slices.DeleteFunc(s.Required, func(name string) bool { return s.Properties[name].Nullable })
	if others := s.AdditionalProperties; others != nil && others.Schema != nil && others.Schema.Nullable {
		s.Required = nil
	}
}

// unfoldIntOrString spells out x-kubernetes-int-or-string for clients that only know OpenAPI.
func unfoldIntOrString(s *props) {
	spelledOut := func(anyOf []props) bool {
		return len(anyOf) == 2 && anyOf[0].Type == "integer" && anyOf[1].Type == "string"
	}
	if !s.XIntOrString || spelledOut(s.AnyOf) || len(s.AllOf) > 0 && spelledOut(s.AllOf[0].AnyOf) {
		return
	}
	either := []props{{Type: "integer"}, {Type: "string"}}
	if len(s.AnyOf) == 0 {
		s.AnyOf = either
	} else {
		s.AllOf = slices.Insert(s.AllOf, 0, props{AnyOf: either})
	}
}

package apiextensions

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation"
	structuralschema "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	schemavalidation "k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/identity"
	"skiff/server/registry"
)

// internal converts a definition to the type that upstream's validation takes.
func internal(d *definition) (*apiextensions.CustomResourceDefinition, field.ErrorList) {
	out := &apiextensions.CustomResourceDefinition{}
	if err := apiextensionsv1.Convert_v1_CustomResourceDefinition_To_apiextensions_CustomResourceDefinition(d, out, nil); err != nil {
		return nil, field.ErrorList{field.Invalid(field.NewPath("spec"), field.OmitValueType{}, err.Error())}
	}
	out.Spec.SelectableFields = checkable(out.Spec.SelectableFields, out.Spec.Validation)
	for i := range out.Spec.Versions {
		// Only for a version does upstream's validation notice that the schema is empty.
		if v := &out.Spec.Versions[i]; v.Schema != nil && v.Schema.OpenAPIV3Schema != nil {
			v.SelectableFields = checkable(v.SelectableFields, v.Schema)
		}
	}
	return out, nil
}

// checkable returns no fields if their schema has no structure. Upstream's validation rejects such a
// schema, but panics when it looks for the fields in it.
func checkable(fields []apiextensions.SelectableField, in *apiextensions.CustomResourceValidation) []apiextensions.SelectableField {
	if len(fields) == 0 || in == nil {
		return fields
	}
	if s, _ := structuralschema.NewStructural(in.OpenAPIV3Schema); s == nil {
		return nil
	}
	return fields
}

// refuseOnPanic is deferred around upstream's validation, which panics when it follows a path into a value that has no
// schema.
func refuseOnPanic(errs *field.ErrorList) {
	if p := recover(); p != nil {
		*errs = field.ErrorList{field.Invalid(field.NewPath("spec", "versions"), field.OmitValueType{}, fmt.Sprintf(
			"cannot be validated; check that each jsonPath in selectableFields and each fieldPath of a rule refers to a field with a schema (%v)", p))}
	}
}

func validateDefinition(ctx context.Context, d *definition) (errs field.ErrorList) {
	// A test has validated the definitions in the executable. Doing it again would load CEL at each first start.
	if u, ok := request.UserFrom(ctx); ok && u == identity.DefinitionsInstaller {
		return nil
	}
	defer refuseOnPanic(&errs)
	in, errs := internal(d)
	if errs != nil {
		return errs
	}
	return validation.ValidateCustomResourceDefinition(ctx, in)
}

func validateDefinitionUpdate(ctx context.Context, d, old *definition) (errs field.ErrorList) {
	defer refuseOnPanic(&errs)
	if d.Generation == old.Generation { // the spec is the same, as it is each time that a GitOps tool applies it
		d, old = withoutSchemas(d), withoutSchemas(old)
	}
	in, errs := internal(d)
	if errs != nil {
		return errs
	}
	validateAfter := func(old *definition) field.ErrorList {
		before, errs := internal(old)
		if errs != nil {
			return errs
		}
		return validation.ValidateCustomResourceDefinitionUpdate(ctx, in, before)
	}
	// The old schemas only excuse faults, and converting them takes as much memory as they do.
	if len(validateAfter(withoutSchemas(old))) == 0 {
		return nil
	}
	return validateAfter(old)
}

// withoutSchemas returns a shallow copy of a definition that allows any object. It has no selectable fields, which need a schema.
func withoutSchemas(d *definition) *definition {
	out := *d
	out.Spec.Versions = slices.Clone(d.Spec.Versions)
	for i := range out.Spec.Versions {
		v := &out.Spec.Versions[i]
		v.Schema, v.SelectableFields = &apiextensionsv1.CustomResourceValidation{OpenAPIV3Schema: &apiextensionsv1.JSONSchemaProps{Type: "object"}}, nil
	}
	return &out
}

func validateDefinitionStatus(_ context.Context, d, _ *definition) field.ErrorList {
	in, errs := internal(&definition{Status: d.Status})
	if errs != nil {
		return errs
	}
	return validation.ValidateCustomResourceDefinitionStatus(&in.Status, field.NewPath("status"))
}

// normalizeSchemas encodes the JSON values in schemas, such as defaults, in one way. Otherwise, a
// client that sends them in another order would change the definition.
func normalizeSchemas(d *definition) {
	for _, v := range d.Spec.Versions {
		if v.Schema != nil {
			eachSchema(v.Schema.OpenAPIV3Schema, normalizeValues)
		}
	}
}

func normalizeValues(s *apiextensionsv1.JSONSchemaProps) {
	for _, value := range []**apiextensionsv1.JSON{&s.Default, &s.Example} {
		if *value != nil && !normalize(*value) {
			*value = nil
		}
	}
	for i := range s.Enum {
		normalize(&s.Enum[i])
	}
}

// normalize returns false if the value is null. It leaves invalid JSON to validation.
func normalize(value *apiextensionsv1.JSON) bool {
	var decoded apiextensions.JSON
	if apiextensionsv1.Convert_v1_JSON_To_apiextensions_JSON(value, &decoded, nil) != nil {
		return true
	}
	*value = apiextensionsv1.JSON{}
	_ = apiextensionsv1.Convert_apiextensions_JSON_To_v1_JSON(&decoded, value, nil) // it has just been decoded
	return decoded != nil
}

// eachSchema calls change for a schema, which may be nil, and all below it that validation allows. It works in place: a copy of a large
// schema takes 10 MiB.
func eachSchema(s *apiextensionsv1.JSONSchemaProps, change func(*apiextensionsv1.JSONSchemaProps)) {
	if s == nil {
		return
	}
	change(s)
	var property *apiextensionsv1.JSONSchemaProps
	if len(s.Properties) > 0 {
		property = new(apiextensionsv1.JSONSchemaProps)
	}
	for name := range s.Properties {
		*property = s.Properties[name]
		eachSchema(property, change)
		s.Properties[name] = *property
	}
	for _, list := range [][]apiextensionsv1.JSONSchemaProps{s.AllOf, s.AnyOf, s.OneOf} {
		for i := range list {
			eachSchema(&list[i], change)
		}
	}
	if eachSchema(s.Not, change); s.Items != nil {
		eachSchema(s.Items.Schema, change)
	}
	if s.AdditionalProperties != nil {
		eachSchema(s.AdditionalProperties.Schema, change)
	}
}

// internalSchema returns nil if the version has no schema, or one that validation rejects.
func internalSchema(v *apiextensionsv1.CustomResourceDefinitionVersion) *apiextensions.JSONSchemaProps {
	if v.Schema == nil || v.Schema.OpenAPIV3Schema == nil {
		return nil
	}
	out := &apiextensions.JSONSchemaProps{}
	if apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(v.Schema.OpenAPIV3Schema, out, nil) != nil {
		return nil
	}
	return out
}

// warnings names the parts of the schemas that have no effect, unless old already had them.
func warnings(_ context.Context, d, old registry.Object) []string {
	if old != nil && d.GetGeneration() == old.GetGeneration() {
		return nil
	}
	texts := schemaWarnings(d.(*definition))
	if old == nil || len(texts) == 0 {
		return texts
	}
	known := map[string]bool{}
	for _, text := range schemaWarnings(old.(*definition)) {
		known[text] = true
	}
	return slices.DeleteFunc(texts, func(text string) bool { return known[text] })
}

func schemaWarnings(d *definition) []string {
	var formats, sets []string
	version := environment.DefaultCompatibilityVersion()
	visit := func(s *apiextensions.JSONSchemaProps) bool {
		if s.Format != "" {
			typed := &spec.Schema{Format: s.Format, Type: []string{s.Type}}
			for _, format := range schemavalidation.GetUnrecognizedFormats(typed, version) {
				formats = append(formats, fmt.Sprintf("unrecognized format %q", format))
			}
		}
		if ptr.Deref(s.XListType, "") == "set" && s.Items != nil && s.Items.Schema != nil {
			if t := s.Items.Schema.Type; t == "object" || t == "array" {
				sets = append(sets, fmt.Sprintf("x-kubernetes-list-type: set for items of type %q is not supported by server-side apply or CEL validation rules", t))
			}
		}
		return false
	}
	for i := range d.Spec.Versions {
		validation.SchemaHas(internalSchema(&d.Spec.Versions[i]), visit)
	}
	slices.Sort(formats)
	slices.Sort(sets)
	return slices.Compact(append(formats, sets...))
}

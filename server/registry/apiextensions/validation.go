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
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/utils/ptr"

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
	defer refuseOnPanic(&errs)
	in, errs := internal(d)
	if errs != nil {
		return errs
	}
	return validation.ValidateCustomResourceDefinition(ctx, in)
}

func validateDefinitionUpdate(ctx context.Context, d, old *definition) (errs field.ErrorList) {
	defer refuseOnPanic(&errs)
	in, errs := internal(d)
	if errs != nil {
		return errs
	}
	before, errs := internal(old)
	if errs != nil {
		return errs
	}
	return validation.ValidateCustomResourceDefinitionUpdate(ctx, in, before)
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
	for i := range d.Spec.Versions {
		if in := internalSchema(&d.Spec.Versions[i]); in != nil {
			out := &apiextensionsv1.JSONSchemaProps{}
			if apiextensionsv1.Convert_apiextensions_JSONSchemaProps_To_v1_JSONSchemaProps(in, out, nil) == nil {
				d.Spec.Versions[i].Schema.OpenAPIV3Schema = out
			}
		}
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
			typed := &spec.Schema{SchemaProps: spec.SchemaProps{Format: s.Format, Type: []string{s.Type}}}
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

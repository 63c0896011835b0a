package crd

import (
	"context"
	"slices"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	structuralschema "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/cel/common"

	"skiff/server/registry"
)

// validators check the objects of one version.
type validators struct {
	structural *structuralschema.Structural
	// object and status check the OpenAPI schema. status is nil if the schema has no status.
	object, status validation.SchemaValidator
	// rules is nil if the subset has no validation rules. ruled is set if the whole schema has some.
	rules *cel.Validator
	ruled bool
}

func newValidators(props *apiextensions.JSONSchemaProps, structural *structuralschema.Structural, ruled bool) (*validators, error) {
	object, whole, err := validation.NewSchemaValidator(props)
	if err != nil {
		return nil, err
	}
	v := &validators{structural: structural, object: object, rules: cel.NewValidator(structural, true, celconfig.PerCallLimit), ruled: ruled}
	if status, ok := whole.Properties["status"]; ok {
		v.status = validation.NewSchemaValidatorFromOpenAPI(&status)
	}
	return v, nil
}

// validatorsFor returns the version's validators, or the reasons why they cannot check an object. old is nil on create.
func (v *version) validatorsFor(obj registry.Object, old map[string]any) (*validators, field.ErrorList) {
	var errs field.ErrorList
	if kind, _ := content(obj)["kind"].(string); kind != v.kind.Kind {
		errs = append(errs, field.Invalid(field.NewPath("kind"), kind, "must be "+v.kind.Kind))
	}
	if apiVersion, _ := content(obj)["apiVersion"].(string); apiVersion != v.apiVersion {
		errs = append(errs, field.Invalid(field.NewPath("apiVersion"), apiVersion, "must be "+v.apiVersion))
	}
	if errs != nil {
		return nil, errs
	}
	var out *validators
	c, err := v.schema(content(obj), old)
	if err == nil {
		out, err = c.validators()
	}
	if err != nil {
		return nil, field.ErrorList{field.InternalError(nil, err)}
	}
	return out, nil
}

func (v *version) validate(ctx context.Context, obj registry.Object) field.ErrorList {
	check, errs := v.validatorsFor(obj, nil)
	if errs != nil {
		return errs
	}
	now := content(obj)
	errs = slices.Concat(
		validation.ValidateCustomResource(nil, now, check.object),
		v.scale().validateSpec(now), v.scale().validateStatus(now),
		objectmeta.Validate(ctx, nil, now, check.structural, false),
		listtype.ValidateListSetsAndMaps(nil, check.structural, now),
	)
	return check.withRules(ctx, errs, now, nil)
}

// validateUpdate ignores errors in values that have not changed (ratcheting, KEP-4008).
func (v *version) validateUpdate(ctx context.Context, obj, old registry.Object) field.ErrorList {
	check, errs := v.validatorsFor(obj, content(old))
	if errs != nil {
		return errs
	}
	now, before := content(obj), content(old)
	pair := common.NewCorrelatedObject(now, before, &model.Structural{Structural: check.structural})
	errs = slices.Concat(
		validation.ValidateCustomResourceUpdate(nil, now, before, check.object, validation.WithRatcheting(pair)),
		v.scale().validateSpec(now), v.scale().validateStatus(now),
		objectmeta.Validate(ctx, nil, now, check.structural, false),
		check.newDuplicates(now, before),
	)
	return check.withRules(ctx, errs, now, before, cel.WithRatcheting(pair))
}

func (v *version) validateStatus(ctx context.Context, obj, old registry.Object) field.ErrorList {
	check, errs := v.validatorsFor(obj, content(old))
	if errs != nil {
		return errs
	}
	now, before := content(obj), content(old)
	pair := common.NewCorrelatedObject(now, before, &model.Structural{Structural: check.structural})
	if status, ok := now["status"]; ok {
		errs = validation.ValidateCustomResourceUpdate(field.NewPath("status"), status, before["status"], check.status, validation.WithRatcheting(pair.Key("status")))
	}
	errs = slices.Concat(errs, v.scale().validateStatus(now), check.newDuplicates(now, before))
	return check.withRules(ctx, errs, now, before, cel.WithRatcheting(pair))
}

// newDuplicates returns the duplicates in sets and maps, unless the old object had some too.
func (c *validators) newDuplicates(obj, old map[string]any) field.ErrorList {
	errs := listtype.ValidateListSetsAndMaps(nil, c.structural, obj)
	if len(errs) > 0 && len(listtype.ValidateListSetsAndMaps(nil, c.structural, old)) > 0 {
		return nil
	}
	return errs
}

// withRules appends the errors of the validation rules. old is nil on create.
func (c *validators) withRules(ctx context.Context, errs field.ErrorList, obj, old any, opts ...cel.Option) field.ErrorList {
	if c.ruled && slices.ContainsFunc(errs, blocksRules) {
		return append(errs, field.Invalid(nil, nil, "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation"))
	}
	if c.rules == nil {
		return errs
	}
	more, _ := c.rules.Validate(ctx, nil, c.structural, obj, old, celconfig.RuntimeCELCostBudget, opts...)
	return append(errs, more...)
}

// blocksRules reports whether an error breaks what the types and cost estimates of rules rely on.
func blocksRules(err *field.Error) bool {
	switch err.Type {
	case field.ErrorTypeNotSupported, field.ErrorTypeRequired, field.ErrorTypeTooLong, field.ErrorTypeTooMany, field.ErrorTypeTypeInvalid:
		return true
	}
	return false
}

package resource

import (
	"context"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/operation"
	"k8s.io/apimachinery/pkg/api/validate"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/environment"
	dracel "k8s.io/dynamic-resource-allocation/cel"

	"skiff/internal/kube/featuregate"
)

// validateClassName accepts any prefix, as upstream does. The name that is made of it is checked.
func validateClassName(name string, prefix bool) []string {
	if prefix {
		return nil
	}
	return apivalidation.NameIsDNSSubdomain(name, false)
}

func validateClass(ctx context.Context, c *resourcev1.DeviceClass) field.ErrorList {
	return validateClassUpdate(ctx, c, &resourcev1.DeviceClass{})
}

func validateClassUpdate(ctx context.Context, c, old *resourcev1.DeviceClass) field.ErrorList {
	v, fld := &validator{}, field.NewPath("spec")
	v.stored = equality.Semantic.DeepEqual(c.Spec.Selectors, old.Spec.Selectors)
	v.selectors(c.Spec.Selectors, fld.Child("selectors"))
	v.stored = equality.Semantic.DeepEqual(c.Spec.Config, old.Spec.Config)
	list(v, c.Spec.Config, resourcev1.DeviceConfigMaxSize, fld.Child("config"), func(c *resourcev1.DeviceClassConfiguration, at *field.Path) {
		v.configuration(&c.DeviceConfiguration, at)
	})
	v.add(validate.ExtendedResourceName(ctx, operation.Operation{}, fld.Child("extendedResourceName"), c.Spec.ExtendedResourceName, nil)...)
	return v.errs
}

func (v *validator) selectors(selectors []resourcev1.DeviceSelector, fld *field.Path) {
	list(v, selectors, resourcev1.DeviceSelectorsMaxSize, fld, func(s *resourcev1.DeviceSelector, at *field.Path) {
		switch {
		case s.CEL == nil:
			v.add(field.Required(at.Child("cel"), ""))
		case !v.stored:
			v.expression(s.CEL.Expression, at.Child("cel", "expression"))
		}
	})
}

// expression compiles a selector. The compiler is created on first use.
func (v *validator) expression(text string, fld *field.Path) {
	if len(text) > resourcev1.CELSelectorExpressionMaxLength {
		v.add(field.TooLong(fld, "", resourcev1.CELSelectorExpressionMaxLength))
		return
	}
	if err := v.compiled.add(text); err != nil {
		v.add(field.Forbidden(fld, err.Error()))
		return
	}
	features := dracel.Features{EnableConsumableCapacity: featuregate.Gates{}.Enabled("DRAConsumableCapacity")}
	result := dracel.GetCompiler(features).CompileCELExpression(text, dracel.Options{EnvType: new(environment.NewExpressions)})
	switch err := result.Error; {
	case err == nil && result.MaxCost > resourcev1.CELSelectorExpressionMaxCost:
		v.add(field.Forbidden(fld, "too complex, exceeds cost limit"))
	case err == nil:
	case err.Type == apiservercel.ErrorTypeRequired:
		v.add(field.Required(fld, err.Detail))
	case err.Type == apiservercel.ErrorTypeInvalid:
		v.add(field.Invalid(fld, text, err.Detail))
	default:
		v.add(field.InternalError(fld, err))
	}
}

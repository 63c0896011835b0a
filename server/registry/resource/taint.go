package resource

import (
	"cmp"
	"context"

	resourcev1 "k8s.io/api/resource/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry/check"
)

var taintEffects = []resourcev1.DeviceTaintEffect{resourcev1.DeviceTaintEffectNoExecute, resourcev1.DeviceTaintEffectNoSchedule, resourcev1.DeviceTaintEffectNone}

func validateTaintRule(_ context.Context, r *resourcev1.DeviceTaintRule) field.ErrorList {
	v := &validator{}
	if s, fld := r.Spec.DeviceSelector, field.NewPath("spec", "deviceSelector"); s != nil {
		if s.Driver != nil {
			v.driver(*s.Driver, fld.Child("driver"))
		}
		if s.Pool != nil {
			v.pool(*s.Pool, fld.Child("pool"))
		}
		if s.Device != nil {
			v.label(*s.Device, fld.Child("device"))
		}
	}
	v.taint(&r.Spec.Taint, field.NewPath("spec", "taint"))
	return v.errs
}

func validateTaintRuleUpdate(ctx context.Context, r, _ *resourcev1.DeviceTaintRule) field.ErrorList {
	return validateTaintRule(ctx, r)
}

func validateTaintRuleStatus(_ context.Context, r, _ *resourcev1.DeviceTaintRule) field.ErrorList {
	fld := field.NewPath("status", "conditions")
	v := &validator{errs: metav1validation.ValidateConditions(r.Status.Conditions, fld)}
	v.fits(len(r.Status.Conditions), resourcev1.DeviceTaintRuleStatusMaxConditions, fld)
	return v.errs
}

func (v *validator) taint(t *resourcev1.DeviceTaint, fld *field.Path) {
	v.add(metav1validation.ValidateLabelName(t.Key, fld.Child("key"))...)
	v.add(check.Messages(t.Value, utilvalidation.IsValidLabelValue(t.Value), fld.Child("value"))...)
	v.add(check.OneOf(t.Effect, taintEffects, fld.Child("effect"))...)
}

func (v *validator) toleration(t *resourcev1.DeviceToleration, fld *field.Path) {
	if t.Key != "" {
		v.add(metav1validation.ValidateLabelName(t.Key, fld.Child("key"))...)
	}
	v.add(check.OneOf(t.Operator, []resourcev1.DeviceTolerationOperator{resourcev1.DeviceTolerationOpEqual, resourcev1.DeviceTolerationOpExists}, fld.Child("operator"))...)
	switch {
	case t.Operator == resourcev1.DeviceTolerationOpExists && t.Value != "":
		v.invalid(fld.Child("value"), t.Value, "must be empty for operator `Exists`")
	case t.Operator == resourcev1.DeviceTolerationOpEqual:
		v.add(check.Messages(t.Value, utilvalidation.IsValidLabelValue(t.Value), fld.Child("value"))...)
	}
	if t.Effect != "" {
		v.add(check.OneOf(t.Effect, taintEffects, fld.Child("effect"))...)
	}
}

func defaultTolerations(tolerations []resourcev1.DeviceToleration) {
	for i := range tolerations {
		tolerations[i].Operator = cmp.Or(tolerations[i].Operator, resourcev1.DeviceTolerationOpEqual)
	}
}

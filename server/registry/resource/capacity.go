package resource

import (
	"math"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxValidValues is the limit of CapacityRequestPolicy.ValidValues.
const maxValidValues = 10

// requestPolicy checks the amounts in which a shared device hands out a capacity.
func (v *validator) requestPolicy(p *resourcev1.CapacityRequestPolicy, capacity resource.Quantity, fld *field.Path) {
	switch values, limits := len(p.ValidValues) > 0, p.ValidRange != nil; {
	case values && limits:
		v.add(field.Forbidden(fld, `exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time`))
	case values && p.Default == nil:
		v.add(field.Required(fld.Child("default"), "required when validValues is defined"))
	case limits && p.Default == nil:
		v.add(field.Required(fld.Child("default"), "required when validRange is defined"))
	case values:
		v.validValues(p.ValidValues, *p.Default, capacity, fld.Child("validValues"))
	case limits && p.ValidRange.Min == nil:
		v.add(field.Required(fld.Child("validRange", "min"), "required when validRange is defined"))
	case limits:
		v.bounds(p.ValidRange, p.Default, &capacity, fld.Child("validRange"))
		v.steps(p.ValidRange, p.Default, &capacity, fld.Child("validRange"))
	}
}

func (v *validator) validValues(values []resource.Quantity, byDefault, capacity resource.Quantity, fld *field.Path) {
	var previous *resource.Quantity
	found := false
	decimal := func(q *resource.Quantity) string { return new(q.DeepCopy()).AsDec().String() }
	set(v, values, maxValidValues, fld, decimal, func(q *resource.Quantity, at *field.Path) {
		if previous != nil && previous.Cmp(*q) > 0 {
			v.invalid(at, q.String(), "values must be sorted in ascending order")
		}
		if q.Cmp(capacity) > 0 {
			v.invalid(at, q.String(), "option is larger than capacity value: %s", &capacity)
		}
		previous, found = q, found || q.Cmp(byDefault) == 0
	})
	if !found {
		v.invalid(fld, byDefault.String(), "default value is not valid according to the requestPolicy")
	}
}

func (v *validator) bounds(r *resourcev1.CapacityRequestPolicyRange, byDefault, capacity *resource.Quantity, fld *field.Path) {
	atMost := func(q, limit *resource.Quantity, name, text string) {
		if q != nil && limit != nil && q.Cmp(*limit) > 0 {
			v.invalid(fld.Child(name), q.String(), "%s: %s", text, limit)
		}
	}
	atMost(r.Min, capacity, "min", "min is larger than capacity value")
	if byDefault.Cmp(*r.Min) < 0 {
		v.invalid(fld.Child("default"), byDefault.String(), "default is less than min: %s", r.Min)
	}
	atMost(r.Min, r.Max, "max", "min is larger than max")
	atMost(r.Max, capacity, "max", "max is larger than capacity value")
	atMost(byDefault, r.Max, "default", "default is more than max")
}

// steps checks that the default and the maximum can be reached from the minimum. Schedulers compute
// this in 64 bits: in whole units or, if any amount has a fraction, in thousandths.
func (v *validator) steps(r *resourcev1.CapacityRequestPolicyRange, byDefault, capacity *resource.Quantity, fld *field.Path) {
	amounts := []*resource.Quantity{byDefault, r.Min, r.Max, r.Step}
	scale := resource.Scale(0)
	for _, q := range amounts {
		if q != nil && !new(q.DeepCopy()).RoundUp(0) {
			scale = resource.Milli
		}
	}
	if scale == resource.Milli && !v.representable(amounts, scale, fld) || r.Step == nil {
		return
	}
	at := fld.Child("step")
	if r.Step.Sign() <= 0 {
		v.invalid(at, r.Step.String(), "must be greater than zero")
		return
	}
	first := r.Min.DeepCopy()
	if first.Add(*r.Step); first.Cmp(*capacity) > 0 {
		v.invalid(at, r.Step.String(), "one step %s is larger than capacity value: %s", &first, capacity)
	}
	if !v.representable(amounts, scale, fld) {
		return
	}
	for _, q := range []*resource.Quantity{byDefault, r.Max} {
		if q != nil && (q.ScaledValue(scale)-r.Min.ScaledValue(scale))%r.Step.ScaledValue(scale) != 0 {
			v.invalid(at, q.String(), "value is not a multiple of a given step (%s) from (%s)", r.Step, r.Min)
		}
	}
}

// representable reports whether default, min, max and step fit into 64 bits at a scale.
func (v *validator) representable(amounts []*resource.Quantity, scale resource.Scale, fld *field.Path) bool {
	before := len(v.errs)
	for i, name := range []string{"default", "min", "max", "step"} {
		switch q := amounts[i]; {
		case q == nil:
		case scale == resource.Milli:
			if q.Cmp(*resource.NewMilliQuantity(q.MilliValue(), q.Format)) != 0 {
				v.invalid(fld.Child(name), q.String(), "value cannot be represented as a milli value")
			}
		case q.Sign() < 0:
			v.add(field.Invalid(fld.Child(name), q.String(), apivalidation.IsNegativeErrorMsg))
		case q.CmpInt64(math.MaxInt64) > 0:
			v.invalid(fld.Child(name), q.String(), "must not be larger than %d", int64(math.MaxInt64))
		}
	}
	return len(v.errs) == before
}

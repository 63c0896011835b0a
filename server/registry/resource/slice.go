package resource

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/blang/semver/v4"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"skiff/server/registry"
	"skiff/server/registry/errorvalue"
	"skiff/server/registry/podspec"
)

// defaultSlice also drops the fields of features that are off by default.
func defaultSlice(s *resourcev1.ResourceSlice) {
	s.Spec.PartitionTypeAttribute, s.Spec.SkipNodeOperations = nil, nil
	for i := range s.Spec.Devices {
		d := &s.Spec.Devices[i]
		d.NodeAllocatableResources = nil
		for k := range d.Taints {
			defaultTaint(&d.Taints[k])
		}
		for k := range d.ConsumesCounters {
			d.ConsumesCounters[k].CompatibilityGroups = nil
		}
		for name, a := range d.Attributes {
			a.BoolValues, a.IntValues, a.StringValues, a.VersionValues = nil, nil, nil, nil
			d.Attributes[name] = a
		}
	}
}

func sliceWarnings(_ context.Context, obj, _ registry.Object) []string {
	if driver := obj.(*resourcev1.ResourceSlice).Spec.Driver; driver != strings.ToLower(driver) {
		return []string{fmt.Sprintf("spec.driver: driver names should be lowercase; %q contains uppercase characters", driver)}
	}
	return nil
}

func validateSlice(_ context.Context, slice *resourcev1.ResourceSlice) field.ErrorList {
	v, s, fld := &validator{}, &slice.Spec, field.NewPath("spec")
	v.driver(s.Driver, fld.Child("driver"))
	v.pool(s.Pool.Name, fld.Child("pool", "name"))
	if s.Pool.ResourceSliceCount <= 0 {
		v.invalid(fld.Child("pool", "resourceSliceCount"), s.Pool.ResourceSliceCount, "must be greater than zero")
	}
	if s.Pool.Generation < 0 {
		v.invalid(fld.Child("pool", "generation"), s.Pool.Generation, "must be greater than or equal to zero")
	}
	v.sliceNodes(s, fld)
	if s.SharedCounters != nil && s.Devices != nil {
		v.invalid(fld, "", "only one of `sharedCounters` or `devices` is allowed")
	}
	limit := resourcev1.ResourceSliceMaxDevices
	if slices.ContainsFunc(s.Devices, func(d resourcev1.Device) bool { return len(d.Taints)+len(d.ConsumesCounters) > 0 }) {
		limit = resourcev1.ResourceSliceMaxDevicesWithAdvancedFeatures
	}
	set(v, s.Devices, limit, fld.Child("devices"), func(d *resourcev1.Device) string { return d.Name }, func(d *resourcev1.Device, at *field.Path) {
		v.device(d, at)
		v.deviceNodes(d, ptr.Deref(s.PerDeviceNodeSelection, false), at)
	})
	name := func(c *resourcev1.CounterSet) string { return c.Name }
	set(v, s.SharedCounters, resourcev1.ResourceSliceMaxCounterSets, fld.Child("sharedCounters"), name, func(c *resourcev1.CounterSet, at *field.Path) {
		v.counters(c.Name, at.Child("name"), c.Counters, resourcev1.ResourceSliceMaxCountersPerCounterSet, at.Child("counters"))
	})
	return v.errs
}

func validateSliceUpdate(ctx context.Context, s, old *resourcev1.ResourceSlice) field.ErrorList {
	fld := field.NewPath("spec")
	return slices.Concat(
		apivalidation.ValidateImmutableField(s.Spec.Pool.Name, old.Spec.Pool.Name, fld.Child("pool", "name")),
		apivalidation.ValidateImmutableField(s.Spec.Driver, old.Spec.Driver, fld.Child("driver")),
		apivalidation.ValidateImmutableField(s.Spec.NodeName, old.Spec.NodeName, fld.Child("nodeName")),
		validateSlice(ctx, s),
	)
}

func (v *validator) sliceNodes(s *resourcev1.ResourceSliceSpec, fld *field.Path) {
	const one = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
	used := v.nodes(s.NodeName, "must be either unset or set to a non-empty string", s.NodeSelector, s.AllNodes, fld)
	if s.NodeSelector != nil && len(s.NodeSelector.NodeSelectorTerms) != 1 {
		v.invalid(fld.Child("nodeSelector", "nodeSelectorTerms"), errorvalue.Value(s.NodeSelector.NodeSelectorTerms), "must have exactly one node selector term")
	}
	if v.unsetOrTrue(s.PerDeviceNodeSelection, fld.Child("perDeviceNodeSelection")) {
		used = append(used, "`perDeviceNodeSelection`")
	}
	v.exactlyOne(used, one, one+", but multiple fields are set", fld)
}

func (v *validator) deviceNodes(d *resourcev1.Device, perDevice bool, fld *field.Path) {
	const one = "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the ResourceSlice spec"
	switch {
	case perDevice:
		v.exactlyOne(v.nodes(d.NodeName, "must not be empty", d.NodeSelector, d.AllNodes, fld), one, one, fld)
	case d.NodeName != nil || d.NodeSelector != nil || d.AllNodes != nil:
		v.invalid(fld, nil, "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec")
	}
}

// nodes checks the fields that say where devices are available, and returns the names of those in use.
func (v *validator) nodes(name *string, ifEmpty string, selector *corev1.NodeSelector, all *bool, fld *field.Path) (used []string) {
	if name != nil && *name == "" {
		v.add(field.Invalid(fld.Child("nodeName"), "", ifEmpty))
	} else if name != nil {
		used = append(used, "`nodeName`")
		v.add(podspec.DNSSubdomain(*name, fld.Child("nodeName"))...)
	}
	if selector != nil {
		used = append(used, "`nodeSelector`")
		v.add(podspec.ValidateNodeSelector(selector, false, fld.Child("nodeSelector"))...)
	}
	if v.unsetOrTrue(all, fld.Child("allNodes")) {
		used = append(used, "`allNodes`")
	}
	return used
}

// unsetOrTrue reports whether b is true.
func (v *validator) unsetOrTrue(b *bool, fld *field.Path) bool {
	if b != nil && !*b {
		v.invalid(fld, false, "must be either unset or set to true")
	}
	return b != nil && *b
}

func (v *validator) exactlyOne(used []string, ifNone, ifSeveral string, fld *field.Path) {
	if len(used) == 0 {
		v.add(field.Required(fld, ifNone))
	} else if len(used) > 1 {
		v.add(field.Invalid(fld, "{"+strings.Join(used, ", ")+"}", ifSeveral))
	}
}

func (v *validator) device(d *resourcev1.Device, fld *field.Path) {
	v.label(d.Name, fld.Child("name"))
	if n, limit := len(d.Attributes)+len(d.Capacity), resourcev1.ResourceSliceMaxAttributesAndCapacitiesPerDevice; n > limit {
		v.invalid(fld, n, "the total number of attributes and capacities must not exceed %d", limit)
	}
	qualified(v, d.Attributes, fld.Child("attributes"), v.attribute)
	qualified(v, d.Capacity, fld.Child("capacity"), func(c resourcev1.DeviceCapacity, at *field.Path) {
		switch {
		case c.RequestPolicy == nil:
		case ptr.Deref(d.AllowMultipleAllocations, false):
			v.requestPolicy(c.RequestPolicy, c.Value, at.Child("requestPolicy"))
		default:
			v.add(field.Forbidden(at.Child("requestPolicy"), "allowMultipleAllocations must be true"))
		}
	})
	list(v, d.Taints, resourcev1.DeviceTaintsMaxLength, fld.Child("taints"), v.taint)
	name := func(c *resourcev1.DeviceCounterConsumption) string { return c.CounterSet }
	set(v, d.ConsumesCounters, resourcev1.ResourceSliceMaxDeviceCounterConsumptionsPerDevice, fld.Child("consumesCounters"), name, func(c *resourcev1.DeviceCounterConsumption, at *field.Path) {
		v.counters(c.CounterSet, at.Child("counterSet"), c.Counters, resourcev1.ResourceSliceMaxCountersPerDeviceCounterConsumption, at.Child("counters"))
	})
	v.bindingConditions(d.BindingConditions, d.BindingFailureConditions, fld)
}

func (v *validator) attribute(a resourcev1.DeviceAttribute, fld *field.Path) {
	if a.StringValue != nil {
		v.maxLength(*a.StringValue, resourcev1.DeviceAttributeMaxValueLength, fld.Child("string"))
	}
	if a.VersionValue != nil {
		if _, err := semver.Parse(*a.VersionValue); err != nil {
			v.invalid(fld.Child("version"), *a.VersionValue, "must be a string compatible with semver.org spec 2.0.0")
		}
		v.maxLength(*a.VersionValue, resourcev1.DeviceAttributeMaxValueLength, fld.Child("version"))
	}
	values := []bool{a.BoolValue != nil, a.IntValue != nil, a.StringValue != nil, a.VersionValue != nil}
	if first := slices.Index(values, true); first < 0 || slices.Contains(values[first+1:], true) {
		v.invalid(fld, "", "exactly one value must be specified")
	}
}

// counters checks a set of counters and its name.
func (v *validator) counters(name string, nameField *field.Path, counters map[string]resourcev1.Counter, limit int, fld *field.Path) {
	if v.required(name, nameField) {
		v.label(name, nameField)
	}
	if len(counters) == 0 {
		v.add(field.Required(fld, ""))
	}
	if v.fits(len(counters), limit, fld) {
		for _, counter := range slices.Sorted(maps.Keys(counters)) {
			v.label(counter, fld)
		}
	}
}

func (v *validator) bindingConditions(success, failure []string, fld *field.Path) {
	name := func(c *string, at *field.Path) { v.add(metav1validation.ValidateLabelName(*c, at)...) }
	set(v, success, resourcev1.BindingConditionsMaxSize, fld.Child("bindingConditions"), itself, name)
	taken := sets.New(success...)
	set(v, failure, resourcev1.BindingFailureConditionsMaxSize, fld.Child("bindingFailureConditions"), itself, func(c *string, at *field.Path) {
		if name(c, at); taken.Has(*c) {
			v.invalid(at, *c, "bindingFailureConditions must not overlap with bindingConditions")
		}
	})
	switch {
	case len(success) == 0 && len(failure) > 0:
		v.invalid(fld.Child("bindingConditions"), success, "bindingConditions are required to use bindingFailureConditions")
	case len(success) > 0 && len(failure) == 0:
		v.invalid(fld.Child("bindingFailureConditions"), failure, "bindingFailureConditions are required to use bindingConditions")
	}
}

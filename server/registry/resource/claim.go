package resource

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry/check"
	"skiff/server/registry/podspec"
)

// unlimited is the limit of lists that only the size of a request limits.
const unlimited = math.MaxInt

func (d Deps) validateClaim(ctx context.Context, c *resourcev1.ResourceClaim) field.ErrorList {
	v := &validator{errs: d.checkAdminRequests(ctx, c.Namespace, &c.Spec)}
	v.claim(&c.Spec.Devices, field.NewPath("spec", "devices"))
	return v.errs
}

// validateClaimUpdate checks that the spec does not change, because the allocation depends on it.
func validateClaimUpdate(_ context.Context, c, old *resourcev1.ResourceClaim) field.ErrorList {
	if len(check.Immutable(c.Spec, old.Spec, nil)) == 0 {
		return nil
	}
	return field.ErrorList{field.Invalid(field.NewPath("spec"), nil, apivalidation.FieldImmutableErrorMsg)}
}

func (d Deps) validateTemplate(ctx context.Context, t *resourcev1.ResourceClaimTemplate) field.ErrorList {
	v := &validator{errs: d.checkAdminRequests(ctx, t.Namespace, &t.Spec.Spec)}
	v.template(&t.Spec, field.NewPath("spec"))
	return v.errs
}

func validateTemplateUpdate(_ context.Context, t, old *resourcev1.ResourceClaimTemplate) field.ErrorList {
	changed := check.Immutable(t.Spec, old.Spec, field.NewPath("spec"))
	if len(changed) == 0 {
		return nil
	}
	v := &validator{}
	v.template(&t.Spec, field.NewPath("spec"))
	return append(v.errs, changed...)
}

func (v *validator) template(s *resourcev1.ResourceClaimTemplateSpec, fld *field.Path) {
	meta := fld.Child("metadata")
	v.add(metav1validation.ValidateLabels(s.Labels, meta.Child("labels"))...)
	v.add(apivalidation.ValidateAnnotations(s.Annotations, meta.Child("annotations"))...)
	v.add(podspec.OnlyFields(s.ObjectMeta, meta, "cannot be set", "Annotations", "Labels")...)
	v.claim(&s.Spec.Devices, fld.Child("spec", "devices"))
}

func (v *validator) claim(c *resourcev1.DeviceClaim, fld *field.Path) {
	set(v, c.Requests, resourcev1.DeviceRequestsMaxSize, fld.Child("requests"), func(r *resourcev1.DeviceRequest) string { return r.Name }, v.request)
	names := namesOf(c)
	list(v, c.Constraints, resourcev1.DeviceConstraintsMaxSize, fld.Child("constraints"), func(c *resourcev1.DeviceConstraint, at *field.Path) {
		v.references(c.Requests, names, at.Child("requests"))
		if c.MatchAttribute == nil && c.DistinctAttribute == nil {
			v.add(field.Required(at, `exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set`))
		}
		v.fullyQualifiedName(c.MatchAttribute, at.Child("matchAttribute"))
		v.fullyQualifiedName(c.DistinctAttribute, at.Child("distinctAttribute"))
	})
	list(v, c.Config, resourcev1.DeviceConfigMaxSize, fld.Child("config"), func(c *resourcev1.DeviceClaimConfiguration, at *field.Path) {
		v.references(c.Requests, names, at.Child("requests"))
		v.configuration(&c.DeviceConfiguration, at)
	})
}

func (v *validator) fullyQualifiedName(name *resourcev1.FullyQualifiedName, fld *field.Path) {
	if name == nil {
		return
	}
	v.qualifiedName(string(*name), fld)
	switch parts := strings.Split(string(*name), "/"); {
	case len(parts) == 1:
		v.invalid(fld, string(*name), "a fully qualified name must be a domain and a name separated by a slash")
	case len(parts) == 2 && parts[0] != strings.ToLower(parts[0]): // only the names of drivers may have capitals
		for _, msg := range content.IsDNS1123Subdomain(parts[0]) {
			v.invalid(fld, parts[0], "prefix: %s", msg)
		}
	}
}

func (v *validator) request(r *resourcev1.DeviceRequest, fld *field.Path) {
	v.label(r.Name, fld.Child("name"))
	switch exactly, first := r.Exactly != nil, len(r.FirstAvailable) > 0; {
	case !exactly && !first:
		v.add(field.Required(fld, "exactly one of `exactly` or `firstAvailable` is required"))
	case exactly && first:
		v.invalid(fld, nil, "exactly one of `exactly` or `firstAvailable` is required, but multiple fields are set")
	case exactly:
		v.exactRequest(r.Exactly, fld.Child("exactly"))
	default:
		name := func(s *resourcev1.DeviceSubRequest) string { return s.Name }
		set(v, r.FirstAvailable, resourcev1.FirstAvailableDeviceRequestMaxSize, fld.Child("firstAvailable"), name, func(s *resourcev1.DeviceSubRequest, at *field.Path) {
			v.label(s.Name, at.Child("name"))
			v.exactRequest(&resourcev1.ExactDeviceRequest{
				DeviceClassName: s.DeviceClassName, Selectors: s.Selectors, AllocationMode: s.AllocationMode, Count: s.Count, Tolerations: s.Tolerations, Capacity: s.Capacity,
			}, at)
		})
	}
}

func (v *validator) exactRequest(r *resourcev1.ExactDeviceRequest, fld *field.Path) {
	if at := fld.Child("deviceClassName"); v.required(r.DeviceClassName, at) {
		v.add(podspec.DNSSubdomain(r.DeviceClassName, at)...)
	}
	v.selectors(r.Selectors, fld.Child("selectors"))
	modes := []resourcev1.DeviceAllocationMode{resourcev1.DeviceAllocationModeAll, resourcev1.DeviceAllocationModeExactCount}
	switch {
	case !slices.Contains(modes, r.AllocationMode):
		v.add(field.NotSupported(fld.Child("allocationMode"), r.AllocationMode, modes))
	case r.AllocationMode == resourcev1.DeviceAllocationModeAll && r.Count != 0:
		v.invalid(fld.Child("count"), r.Count, "must not be specified when allocationMode is 'All'")
	case r.AllocationMode == resourcev1.DeviceAllocationModeExactCount && r.Count <= 0:
		v.invalid(fld.Child("count"), r.Count, "must be greater than zero")
	}
	list(v, r.Tolerations, unlimited, fld.Child("tolerations"), v.toleration)
	if !v.stored {
		v.requestLimits(r, fld)
	}
}

// maxTolerations limits what is compared with each taint of each device.
const maxTolerations = 100

// requestLimits rejects what upstream accepts, but one tenant could use against others.
func (v *validator) requestLimits(r *resourcev1.ExactDeviceRequest, fld *field.Path) {
	if n := len(r.Tolerations); n > maxTolerations {
		v.add(field.TooMany(fld.Child("tolerations"), n, maxTolerations))
	}
	if r.Capacity == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(r.Capacity.Requests)) {
		if q := r.Capacity.Requests[name]; q.Sign() < 0 { // it would add to the device's capacity
			v.invalid(fld.Child("capacity", "requests").Key(string(name)), q.String(), "must be greater than or equal to 0")
		}
	}
}

// requestNames are the names by which the requests of a claim can be referred to: "request" and
// "request/subrequest".
type requestNames map[string]bool

func namesOf(c *resourcev1.DeviceClaim) requestNames {
	names := requestNames{}
	for i := range c.Requests {
		r := &c.Requests[i]
		names[r.Name] = true
		for k := range r.FirstAvailable {
			// Longer names are invalid anyway. Repeating a huge one for each subrequest would take gigabytes.
			if len(r.Name) < 256 {
				names[r.Name+"/"+r.FirstAvailable[k].Name] = true
			}
		}
	}
	return names
}

func (v *validator) references(refs []string, names requestNames, fld *field.Path) {
	set(v, refs, resourcev1.DeviceRequestsMaxSize, fld, itself, func(name *string, at *field.Path) { v.reference(*name, names, at) })
}

func (v *validator) reference(name string, names requestNames, fld *field.Path) {
	tooDeep := strings.Count(name, "/") > 1
	if !tooDeep {
		for part := range strings.SplitSeq(name, "/") {
			v.label(part, fld)
		}
	}
	if tooDeep || !names[name] {
		v.invalid(fld, name, "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'")
	}
}

// defaultClaim also drops the fields of features that are off by default.
func defaultClaim(s *resourcev1.ResourceClaimSpec) {
	for i := range s.Devices.Requests {
		r := &s.Devices.Requests[i]
		if e := r.Exactly; e != nil {
			defaultCount(&e.AllocationMode, &e.Count)
			defaultTolerations(e.Tolerations)
			e.DerivedAttributes = nil
		}
		for k := range r.FirstAvailable {
			sub := &r.FirstAvailable[k]
			defaultCount(&sub.AllocationMode, &sub.Count)
			defaultTolerations(sub.Tolerations)
			sub.DerivedAttributes = nil
		}
	}
}

func defaultCount(mode *resourcev1.DeviceAllocationMode, count *int64) {
	*mode = cmp.Or(*mode, resourcev1.DeviceAllocationModeExactCount)
	if *mode == resourcev1.DeviceAllocationModeExactCount && *count == 0 {
		*count = 1
	}
}

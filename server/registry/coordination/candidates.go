package coordination

import (
	"context"
	"strings"
	"time"

	"github.com/blang/semver/v4"
	coordinationv1 "k8s.io/api/coordination/v1"
	coordinationv1beta1 "k8s.io/api/coordination/v1beta1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry"
	"skiff/server/registry/check"
	"skiff/server/registry/table"
)

type candidate = coordinationv1beta1.LeaseCandidate

// LeaseCandidates returns the resource leasecandidates (KEP-4355).
func LeaseCandidates() *registry.Resource {
	spec := coordinationv1beta1.LeaseCandidateSpec{}
	return &registry.Resource{
		Group: Group, Plural: "leasecandidates", Singular: "leasecandidate", Kind: "LeaseCandidate", Namespaced: true,
		Versions: []registry.Version{{
			Name: "v1beta1", New: registry.New[candidate](), NewList: registry.New[coordinationv1beta1.LeaseCandidateList](),
			Deprecated: "coordination.k8s.io/v1beta1 LeaseCandidate is deprecated in v1.36+, unavailable in v1.39+",
		}},
		Strategy: registry.Strategy{
			FreeFinalizers: true, CreateOnUpdate: true,
			ValidateName: func(name string, _ bool) []string { return utilvalidation.IsConfigMapKey(name) },
			Validate:     registry.Validate(validateCandidate),
			ValidateUpdate: registry.ValidateUpdate(func(ctx context.Context, c, old *candidate) field.ErrorList {
				return append(validateCandidate(ctx, c), apivalidation.ValidateImmutableField(c.Spec.LeaseName, old.Spec.LeaseName, field.NewPath("spec", "leaseName"))...)
			}),
		},
		// Candidates renew themselves, so a lost update is repeated.
		Volatile: func(_, old registry.Object) bool { return old != nil },
		TTL:      30 * time.Minute,
		LastUsed: func(obj registry.Object) time.Time {
			if renewed := obj.(*candidate).Spec.RenewTime; renewed != nil {
				return renewed.Time
			}
			return obj.GetCreationTimestamp().Time
		},
		Columns: []metav1.TableColumnDefinition{
			table.Name(),
			table.String("LeaseName", spec.SwaggerDoc()["leaseName"]),
			table.String("BinaryVersion", spec.SwaggerDoc()["binaryVersion"]),
			table.String("EmulationVersion", spec.SwaggerDoc()["emulationVersion"]),
			table.Age(),
		},
		Cells: registry.Cells(func(c *candidate) []any {
			return []any{c.Name, c.Spec.LeaseName, c.Spec.BinaryVersion, c.Spec.EmulationVersion, table.Since(c.CreationTimestamp)}
		}),
	}
}

func validateCandidate(_ context.Context, c *candidate) (errs field.ErrorList) {
	s, fld := &c.Spec, field.NewPath("spec")
	required := func(value, name string) {
		if value == "" {
			errs = append(errs, field.Required(fld.Child(name), ""))
		}
	}
	parse := func(value, name string) semver.Version {
		v, err := semver.Parse(value)
		if err != nil && value != "" {
			errs = append(errs, field.Invalid(fld.Child(name), value, "must be a valid semantic version"))
		}
		return v
	}
	required(s.LeaseName, "leaseName")
	emulation := parse(s.EmulationVersion, "emulationVersion")
	required(s.BinaryVersion, "binaryVersion")
	if binary := parse(s.BinaryVersion, "binaryVersion"); s.BinaryVersion != "" && s.EmulationVersion != "" && binary.LT(emulation) {
		errs = append(errs, field.Invalid(fld.Child("binaryVersion"), s.BinaryVersion, "must be greater than or equal to `emulationVersion`"))
	}
	if required(string(s.Strategy), "strategy"); s.Strategy == "" {
		return errs
	}
	if s.Strategy == coordinationv1.OldestEmulationVersion && emulation.EQ(semver.Version{}) {
		errs = append(errs, field.Required(fld.Child("emulationVersion"), "must be specified when `strategy` is 'OldestEmulationVersion'"))
	}
	return append(errs, validateStrategy(s.Strategy, fld.Child("strategy"))...)
}

// validateStrategy accepts the built-in strategy, and those of third parties, which have a domain.
func validateStrategy(s coordinationv1.CoordinatedLeaseStrategy, fld *field.Path) field.ErrorList {
	switch {
	case s == coordinationv1.OldestEmulationVersion:
		return nil
	case strings.Contains(string(s), "/"):
		return check.Messages(string(s), utilvalidation.IsQualifiedName(string(s)), fld.Child("strategy"))
	}
	return field.ErrorList{field.NotSupported(fld.Child("strategy"), s, []coordinationv1.CoordinatedLeaseStrategy{coordinationv1.OldestEmulationVersion})}
}

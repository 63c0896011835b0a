// Package storagemigration describes the resources of the API group
// storagemigration.k8s.io: storage version migrations.
package storagemigration

import (
	"context"

	svmv1 "k8s.io/api/storagemigration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry"
	"skiff/server/registry/check"
	"skiff/server/registry/table"
)

// Group is the API group's name.
const Group = svmv1.GroupName

// StorageVersionMigrations returns the resource storageversionmigrations.
func StorageVersionMigrations() *registry.Resource {
	type migration = svmv1.StorageVersionMigration
	return &registry.Resource{
		Group: Group, Plural: "storageversionmigrations", Singular: "storageversionmigration", Kind: "StorageVersionMigration",
		Versions: []registry.Version{{Name: "v1", New: registry.New[migration](), NewList: registry.New[svmv1.StorageVersionMigrationList]()}},
		Strategy: registry.Strategy{
			PrepareCreate: registry.Prepare(func(_ context.Context, m *migration) { m.Status = svmv1.StorageVersionMigrationStatus{} }),
			PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, m, old *migration) { m.Status = old.Status }),
			Validate:      registry.Validate(func(_ context.Context, m *migration) field.ErrorList { return validate(m) }),
			ValidateUpdate: registry.ValidateUpdate(func(_ context.Context, m, old *migration) field.ErrorList {
				return append(validate(m), check.Immutable(m.Spec, old.Spec, field.NewPath("spec"))...)
			}),
		},
		Columns: []table.Column{
			table.Name(),
			table.String("Resource", "GroupResource to migrate"),
			table.String("Status", "Status of the migration"),
		},
		Cells: registry.Cells(func(m *migration) []any { return []any{m.Name, m.Spec.Resource.String(), state(m)} }),
		Subresources: []registry.Subresource{{Name: "status", Update: &registry.Strategy{
			ResetFields: []string{"metadata", "spec"},
			PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, m, old *migration) {
				m.Spec = old.Spec
				metav1.ResetObjectMetaForStatus(&m.ObjectMeta, &old.ObjectMeta)
			}),
			ValidateUpdate: registry.ValidateUpdate(func(_ context.Context, m, old *migration) field.ErrorList {
				return validateStatus(&m.Status, &old.Status)
			}),
		}}},
	}
}

func validate(m *svmv1.StorageVersionMigration) field.ErrorList {
	resource, group := m.Spec.Resource.Resource, m.Spec.Resource.Group
	fld := field.NewPath("spec", "resource")
	var errs field.ErrorList
	if resource == "" {
		errs = append(errs, field.Required(fld.Child("resource"), "resource is required to be set"))
	} else {
		errs = append(errs, check.Messages(resource, utilvalidation.IsDNS1035Label(resource), fld.Child("resource"))...)
	}
	if group != "" {
		errs = append(errs, check.Messages(group, utilvalidation.IsDNS1123Subdomain(group), fld.Child("group"))...)
	}
	return errs
}

func validateStatus(s, old *svmv1.StorageVersionMigrationStatus) field.ErrorList {
	version, conditions := field.NewPath("status", "resourceVersion"), field.NewPath("status", "conditions")
	var errs field.ErrorList
	if _, err := resourceversion.CompareResourceVersion(s.ResourceVersion, s.ResourceVersion); s.ResourceVersion != "" && err != nil {
		errs = append(errs, field.Invalid(version, s.ResourceVersion, err.Error()))
	}
	errs = append(errs, metav1validation.ValidateConditions(s.Conditions, conditions)...)
	if old.ResourceVersion != "" {
		errs = append(errs, check.Immutable(s.ResourceVersion, old.ResourceVersion, version)...)
	}
	is := func(s *svmv1.StorageVersionMigrationStatus, c svmv1.MigrationConditionType) bool {
		return meta.IsStatusConditionTrue(s.Conditions, string(c))
	}
	if is(s, svmv1.MigrationSucceeded) && is(s, svmv1.MigrationFailed) {
		errs = append(errs, field.Invalid(conditions, s.Conditions, "Both success and failed conditions cannot be true at the same time"))
	}
	if is(old, svmv1.MigrationSucceeded) && !is(s, svmv1.MigrationSucceeded) {
		errs = append(errs, field.Invalid(conditions, s.Conditions, "Success condition cannot be set to false once it is true"))
	}
	if is(old, svmv1.MigrationFailed) && !is(s, svmv1.MigrationFailed) {
		errs = append(errs, field.Invalid(conditions, s.Conditions, "Failed condition cannot be set to false once it is true"))
	}
	return errs
}

func state(m *svmv1.StorageVersionMigration) string {
	state := "Unknown"
	for _, c := range m.Status.Conditions {
		if c.Status != metav1.ConditionTrue {
			continue
		}
		switch svmv1.MigrationConditionType(c.Type) {
		case svmv1.MigrationRunning, svmv1.MigrationFailed, svmv1.MigrationSucceeded:
			state = c.Type
		}
	}
	return state
}

// Package coordination describes the resources of the API group
// coordination.k8s.io: leases and lease candidates.
package coordination

import (
	"context"
	"fmt"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"skiff/server/registry"
	"skiff/server/registry/table"
	"skiff/store"
)

// Group is the API group's name.
const Group = coordinationv1.GroupName

// Leases returns the resource leases. The fields of coordinated leader election are dropped unless
// coordinated is set. afterPowerCut is when the store has come back from a power cut, zero if there was none.
func Leases(coordinated bool, afterPowerCut time.Time) *registry.Resource {
	r := &registry.Resource{
		Group: Group, Plural: "leases", Singular: "lease", Kind: "Lease", Namespaced: true,
		Versions: []registry.Version{{Name: "v1", New: registry.New[coordinationv1.Lease](), NewList: registry.New[coordinationv1.LeaseList]()}},
		Strategy: registry.Strategy{
			FreeFinalizers: true,
			Validate: registry.Validate(func(_ context.Context, l *coordinationv1.Lease) field.ErrorList {
				return validateSpec(&l.Spec, field.NewPath("spec"))
			}),
			ValidateUpdate: registry.ValidateUpdate(func(_ context.Context, l, old *coordinationv1.Lease) field.ErrorList {
				return append(validateSpec(&l.Spec, field.NewPath("spec")), validateTakeover(&l.Spec, &old.Spec, afterPowerCut)...)
			}),
			CreateOnUpdate: true,
		},
		Volatile: renewal,
		Patient:  lastsLong,
		Columns: []table.Column{
			table.Name(),
			table.String("Holder", coordinationv1.LeaseSpec{}.SwaggerDoc()["holderIdentity"]),
			table.Age(),
		},
		Cells: registry.Cells(func(l *coordinationv1.Lease) []any {
			return []any{l.Name, ptr.Deref(l.Spec.HolderIdentity, ""), table.Since(l.CreationTimestamp)}
		}),
	}
	if !coordinated {
		r.Strategy.PrepareCreate = registry.Prepare(func(_ context.Context, l *coordinationv1.Lease) { l.Spec.Strategy, l.Spec.PreferredHolder = nil, nil })
		r.Strategy.PrepareUpdate = registry.PrepareUpdate(dropCoordinatedElection)
	}
	return r
}

// renewal reports whether a write only renews a lease. Such a write may be lost in a power failure:
// after the restart, holders renew their leases again, or the leases expire. Any other change
// must be durable: with an earlier holder or duration, two clients could believe that they are the leader.
func renewal(obj, old registry.Object) bool {
	if old == nil {
		return false
	}
	a, b := *obj.(*coordinationv1.Lease), old.(*coordinationv1.Lease)
	if revives(&a.Spec, &b.Spec) {
		return false
	}
	a.TypeMeta, a.ResourceVersion, a.ManagedFields = b.TypeMeta, b.ResourceVersion, b.ManagedFields
	a.Spec.RenewTime, a.Spec.AcquireTime = b.Spec.RenewTime, b.Spec.AcquireTime // some clients set both
	return equality.Semantic.DeepEqual(&a, b) && a.DeletionTimestamp == nil
}

// revives reports whether a write renews a lease that had expired by its holder's clock, or had never been renewed. If that
// were lost, validateTakeover could not tell that the lease may be in use.
func revives(spec, old *coordinationv1.LeaseSpec) bool {
	return spec.RenewTime != nil && durationOf(old) > 0 && (old.RenewTime == nil || spec.RenewTime.Sub(old.RenewTime.Time) > durationOf(old))
}

// lastsLong reports whether a lease has time for a renewal that waits. client-go's default is 15 s, of which the holder
// may use 10 for a renewal.
func lastsLong(obj registry.Object) bool {
	return durationOf(&obj.(*coordinationv1.Lease).Spec) >= 15*store.Patience
}

func durationOf(spec *coordinationv1.LeaseSpec) time.Duration {
	return time.Duration(ptr.Deref(spec.LeaseDurationSeconds, 0)) * time.Second
}

// validateTakeover keeps a lease with its holder while it may only look expired because a power cut has undone
// renewals. client-go waits for that long by itself, but other clients trust the renewTime.
func validateTakeover(spec, old *coordinationv1.LeaseSpec, afterPowerCut time.Time) field.ErrorList {
	from, to := ptr.Deref(old.HolderIdentity, ""), ptr.Deref(spec.HolderIdentity, "")
	if from == "" || to == "" || from == to || old.RenewTime == nil {
		return nil
	}
	now, duration := time.Now(), durationOf(old)
	expiry := old.RenewTime.Add(duration)
	// The first renewal that is lost came before the expiry, and the last one before the power cut.
	left := min(expiry.Add(store.MaxVolatileAge).Sub(now), afterPowerCut.Sub(now))
	if now.Before(expiry) || left <= -duration {
		return nil
	}
	return field.ErrorList{field.Forbidden(field.NewPath("spec", "holderIdentity"), fmt.Sprintf(
		"%s may have renewed the lease just before the server lost power; try again in %s", from, (left+duration+time.Second-1).Truncate(time.Second)))}
}

// dropCoordinatedElection clears the fields of coordinated leader election, which is disabled,
// unless the old object has them.
func dropCoordinatedElection(_ context.Context, l, old *coordinationv1.Lease) {
	if old.Spec.Strategy == nil {
		l.Spec.Strategy = nil
	}
	if old.Spec.PreferredHolder == nil {
		l.Spec.PreferredHolder = nil
	}
}

func validateSpec(spec *coordinationv1.LeaseSpec, fld *field.Path) field.ErrorList {
	var errs field.ErrorList
	if n := spec.LeaseDurationSeconds; n != nil && *n <= 0 {
		errs = append(errs, field.Invalid(fld.Child("leaseDurationSeconds"), n, "must be greater than 0"))
	}
	if n := spec.LeaseTransitions; n != nil && *n < 0 {
		errs = append(errs, field.Invalid(fld.Child("leaseTransitions"), n, "must be greater than or equal to 0"))
	}
	if spec.Strategy != nil {
		errs = append(errs, validateStrategy(*spec.Strategy, fld.Child("strategy"))...)
	}
	if ptr.Deref(spec.PreferredHolder, "") != "" && ptr.Deref(spec.Strategy, "") == "" {
		errs = append(errs, field.Forbidden(fld.Child("preferredHolder"), "may only be specified if `strategy` is defined"))
	}
	return errs
}

package resource

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/utils/ptr"

	"skiff/server/registry"
)

// Deps are the dependencies of the group's resources.
type Deps struct {
	// Authorizer decides who may write which part of a claim's status. Nil allows everyone.
	Authorizer authorizer.UnconditionalAuthorizer
	// Objects returns the store of another resource. If it is nil, no namespace allows admin access.
	Objects func(schema.GroupResource) (registry.Objects, bool)
}

// checkAdminRequests checks requests for admin access, which gives pods the devices of others.
func (d Deps) checkAdminRequests(ctx context.Context, namespace string, s *resourcev1.ResourceClaimSpec) field.ErrorList {
	i := slices.IndexFunc(s.Devices.Requests, func(r resourcev1.DeviceRequest) bool {
		return r.Exactly != nil && ptr.Deref(r.Exactly.AdminAccess, false)
	})
	if i < 0 {
		return nil
	}
	return d.checkAdminNamespace(ctx, namespace, field.NewPath("spec", "devices", "requests").Index(i).Child("adminAccess"))
}

func (d Deps) checkAdminNamespace(ctx context.Context, name string, fld *field.Path) field.ErrorList {
	if d.Objects != nil {
		if namespaces, ok := d.Objects(corev1.Resource("namespaces")); ok {
			ns, err := namespaces.Get(ctx, "", name)
			if err != nil {
				return field.ErrorList{field.InternalError(fld, fmt.Errorf("could not retrieve namespace to verify admin access: %w", err))}
			}
			if ns.GetLabels()[resourcev1.DRAAdminNamespaceLabelKey] == "true" {
				return nil
			}
		}
	}
	return field.ErrorList{field.Forbidden(fld, "admin access to devices requires the `"+resourcev1.DRAAdminNamespaceLabelKey+": true` label on the containing namespace")}
}

// checkStatusPermissions keeps the writers of a status apart: only schedulers allocate and reserve,
// and a driver only reports on its own devices.
func (d Deps) checkStatusPermissions(ctx context.Context, c, old *resourcev1.ResourceClaim) (errs field.ErrorList) {
	is, was, fld := &c.Status, &old.Status, field.NewPath("status")
	admin := func(r resourcev1.DeviceRequestAllocationResult) bool { return ptr.Deref(r.AdminAccess, false) }
	if i := slices.IndexFunc(results(is), admin); i >= 0 && !slices.ContainsFunc(results(was), admin) {
		errs = d.checkAdminNamespace(ctx, c.Namespace, fld.Child("allocation", "devices", "results").Index(i).Child("adminAccess"))
	}
	if d.Authorizer == nil {
		return errs
	}
	u, ok := request.UserFrom(ctx)
	if !ok {
		u = &user.DefaultInfo{Name: user.Anonymous}
	}
	verb := "update"
	if info, ok := request.RequestInfoFrom(ctx); ok {
		verb = info.Verb
	}
	if !equality.Semantic.DeepEqual(is.Allocation, was.Allocation) || !equality.Semantic.DeepEqual(is.ReservedFor, was.ReservedFor) {
		if err := d.authorize(ctx, u, resourcev1.SubresourceBinding, "", "", verb); err != nil {
			errs = append(errs, field.Forbidden(fld.Child("allocation"),
				fmt.Sprintf(`changing status.allocation or status.reservedFor requires resource="resourceclaims/binding", verb=%q permission: %v`, verb, err)))
		}
	}
	if is.Allocation == nil {
		return errs
	}
	verbs := []string{resourcev1.VerbPrefixArbitraryNode + verb}
	if runsOnNodeOf(u, is.Allocation) {
		verbs = slices.Insert(verbs, 0, resourcev1.VerbPrefixAssociatedNode+verb)
	}
	for _, driver := range changedDrivers(is.Devices, was.Devices) {
		if err := d.authorize(ctx, u, resourcev1.SubresourceDriver, c.Namespace, driver, verbs...); err != nil {
			return append(errs, field.Forbidden(fld.Child("devices"),
				fmt.Sprintf(`changing status.devices requires resource="resourceclaims/driver", verb="%s" permission: %v`, verbs, err)))
		}
	}
	return errs
}

// authorize returns nil if the user may use one of the verbs on a subresource of claims.
func (d Deps) authorize(ctx context.Context, u user.Info, subresource, namespace, name string, verbs ...string) error {
	for _, verb := range verbs {
		decision, _, _ := d.Authorizer.Authorize(ctx, authorizer.AttributesRecord{ // an error is a refusal
			User: u, Verb: verb, APIGroup: Group, APIVersion: "v1", Resource: "resourceclaims", Subresource: subresource,
			Namespace: namespace, Name: name, ResourceRequest: true,
		})
		if decision == authorizer.DecisionAllow {
			return nil
		}
	}
	scope := "at the cluster scope"
	if namespace != "" {
		scope = fmt.Sprintf("in the namespace %q", namespace)
	}
	return apierrors.NewForbidden(resourcev1.Resource("resourceclaims"), name,
		fmt.Errorf("%s %q cannot %s resource %q in API group %q %s", "User", u.GetName(), verbs[0], "resourceclaims/"+subresource, Group, scope))
}

// runsOnNodeOf reports whether u is the service account of a pod on the only node of an allocation.
func runsOnNodeOf(u user.Info, a *resourcev1.AllocationResult) bool {
	node := u.GetExtra()[serviceaccount.NodeNameKey]
	if _, _, err := serviceaccount.SplitUsername(u.GetName()); err != nil || len(node) != 1 || node[0] == "" {
		return false
	}
	return equality.Semantic.DeepEqual(a.NodeSelector, &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: node}},
	}}})
}

// changedDrivers returns the drivers of the entries that were added, changed or removed.
func changedDrivers(is, was []resourcev1.AllocatedDeviceStatus) []string {
	before := map[deviceID]*resourcev1.AllocatedDeviceStatus{}
	for i := range was {
		before[idOf(&was[i])] = &was[i]
	}
	drivers := sets.New[string]()
	for i := range is {
		id := idOf(&is[i])
		if !equality.Semantic.DeepEqual(before[id], &is[i]) {
			drivers.Insert(id.Driver)
		}
		delete(before, id)
	}
	for id := range before {
		drivers.Insert(id.Driver)
	}
	return sets.List(drivers)
}

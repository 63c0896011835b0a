package admissionregistration

import (
	"context"
	"fmt"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/server/registry"
)

// Deps are the dependencies of policies and bindings. The server reads parameters with its own
// permissions, and messages can reveal them, so whoever refers to them must be allowed to read them.
type Deps struct {
	// Authorizer is nil to allow all references.
	Authorizer authorizer.UnconditionalAuthorizer
	// Resource returns the resource that serves a kind.
	Resource func(context.Context, schema.GroupVersionKind) (*metav1.APIResource, error)
	// Objects returns the store of a resource.
	Objects func(schema.GroupResource) (registry.Objects, bool)
}

// reader returns the attributes of a read of the parameters by the request's user, nil if the user needs no
// permission. What is not known about the kind is a wildcard, and resolved is false.
func (d Deps) reader(ctx context.Context, kind *admissionv1.ParamKind) (a *authorizer.AttributesRecord, resolved bool) {
	u, ok := request.UserFrom(ctx)
	if !ok {
		u = &user.DefaultInfo{Name: user.Anonymous}
	}
	if d.Authorizer == nil || slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup) {
		return nil, false
	}
	a = &authorizer.AttributesRecord{User: u, Verb: "get", ResourceRequest: true, APIGroup: "*", APIVersion: "*", Resource: "*"}
	if kind == nil {
		return a, false
	}
	gvk := schema.FromAPIVersionAndKind(kind.APIVersion, kind.Kind)
	a.APIGroup, a.APIVersion = gvk.Group, gvk.Version
	r, err := d.Resource(ctx, gvk)
	if err == nil {
		a.Resource = r.Name
	}
	return a, err == nil
}

// authorizeKind checks that the user may read all objects of a policy's new paramKind.
func (d Deps) authorizeKind(ctx context.Context, kind, old *admissionv1.ParamKind) field.ErrorList {
	if kind == nil || old != nil && *old == *kind {
		return nil
	}
	a, _ := d.reader(ctx, kind)
	if a == nil {
		return nil
	}
	a.Namespace, a.Name = "*", "*"
	if decision, _, _ := d.Authorizer.Authorize(ctx, a); decision == authorizer.DecisionAllow {
		return nil
	}
	return field.ErrorList{field.Forbidden(field.NewPath("spec", "paramKind"), fmt.Sprintf(
		`user %v must have "get" permission on all objects of the referenced paramKind (kind=%s, apiVersion=%s)`, a.User, kind.Kind, kind.APIVersion))}
}

// authorizeRef checks that the user may read the objects that a binding refers to. policies is the
// resource of its policy.
func (d Deps) authorizeRef(ctx context.Context, policies, policy string, ref *admissionv1.ParamRef) field.ErrorList {
	if ref == nil || d.Authorizer == nil {
		return nil
	}
	kind, found := d.paramKindOf(ctx, policies, policy)
	a, resolved := d.reader(ctx, kind)
	if a == nil {
		return nil
	}
	if a.Namespace, a.Name = ref.Namespace, ref.Name; ref.Name == "" {
		a.Verb = "list"
	}
	if decision, _, _ := d.Authorizer.Authorize(ctx, a); decision == authorizer.DecisionAllow {
		return nil
	}
	const unknown = `unable to %s to determine minimum required permissions and user %v does not have "%s" permission for all groups, versions and resources`
	message := fmt.Sprintf(`user %v does not have "%s" permission on the object referenced by paramRef`, a.User, a.Verb)
	switch {
	case !found:
		message = fmt.Sprintf(unknown, "get policy "+policy, a.User, a.Verb)
	case kind != nil && !resolved:
		message = fmt.Sprintf(unknown, fmt.Sprintf("resolve paramKind &{%s %s}", kind.APIVersion, kind.Kind), a.User, a.Verb)
	}
	return field.ErrorList{field.Forbidden(field.NewPath("spec", "paramRef"), message)}
}

func (d Deps) paramKindOf(ctx context.Context, policies, name string) (kind *admissionv1.ParamKind, found bool) {
	store, ok := d.Objects(admissionv1.Resource(policies))
	if !ok {
		return nil, false
	}
	obj, err := store.Get(ctx, "", name)
	if err != nil {
		return nil, false
	}
	if p, ok := obj.(*admissionv1.MutatingAdmissionPolicy); ok {
		return p.Spec.ParamKind, true
	}
	return obj.(*admissionv1.ValidatingAdmissionPolicy).Spec.ParamKind, true
}

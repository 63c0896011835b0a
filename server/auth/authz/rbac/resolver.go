package rbac

import (
	"context"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apiserver/pkg/authentication/user"
)

// Resolver returns the permissions of users and roles. Package registry/rbac uses it to check that
// nobody grants more than they have.
type Resolver struct{ a *Authorizer }

// Resolver returns a Resolver for the authorizer's roles and bindings.
func (a *Authorizer) Resolver() Resolver { return Resolver{a} }

// RulesFor returns all rules that apply to u in the namespace ("" for the cluster). On an error,
// the result lacks the rules of roles that cannot be resolved.
func (r Resolver) RulesFor(_ context.Context, u user.Info, namespace string) ([]rbacv1.PolicyRule, error) {
	return r.a.Rules(u, namespace)
}

// GetRoleReferenceRules returns the rules of the role that a binding in the namespace refers to (""
// for a ClusterRoleBinding).
func (r Resolver) GetRoleReferenceRules(_ context.Context, ref rbacv1.RoleRef, namespace string) ([]rbacv1.PolicyRule, error) {
	return r.a.RoleRules(ref, namespace)
}

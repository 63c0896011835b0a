// Package rbac describes the resources of the API group rbac.authorization.k8s.io: roles, cluster
// roles and their bindings.
//
// Users cannot grant permissions that they don't have themselves. escalation.go checks that on each
// write, with the resolver and authorizer in Deps.
package rbac

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/registry"
	"skiff/server/registry/table"
)

// Group is the API group's name.
const Group = rbacv1.GroupName

// RuleResolver resolves users and bindings to RBAC rules.
type RuleResolver interface {
	// RulesFor returns the user's rules in a namespace, or in the whole cluster if namespace is "".
	// If it returns an error, the rules may be incomplete.
	RulesFor(ctx context.Context, u user.Info, namespace string) ([]rbacv1.PolicyRule, error)
	// GetRoleReferenceRules returns the rules of the role that a binding refers to. namespace is
	// the binding's namespace, "" for cluster role bindings.
	GetRoleReferenceRules(ctx context.Context, ref rbacv1.RoleRef, namespace string) ([]rbacv1.PolicyRule, error)
}

// Authorizer authorizes the verbs escalate and bind.
type Authorizer interface {
	Authorize(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error)
}

// Deps are the dependencies of the checks against privilege escalation. If Rules is nil, there are
// no such checks, which is meant for tests and tools.
type Deps struct {
	Rules      RuleResolver
	Authorizer Authorizer
}

// Roles returns the resource roles.
func Roles(d Deps) *registry.Resource {
	return &registry.Resource{
		Group: Group, Plural: "roles", Singular: "role", Kind: "Role", Namespaced: true,
		Versions: []registry.Version{{Name: "v1", New: registry.New[rbacv1.Role](), NewList: registry.New[rbacv1.RoleList]()}},
		Strategy: registry.Strategy{
			Allocate:                 d.checkRole,
			Validate:                 registry.Validate(validateRole),
			ValidateUpdate:           registry.ValidateUpdate(validateRoleUpdate),
			ValidateName:             validateName,
			CreateOnUpdate:           true,
			AllowUnconditionalUpdate: true,
		},
	}
}

// ClusterRoles returns the resource clusterroles.
func ClusterRoles(d Deps) *registry.Resource {
	return &registry.Resource{
		Group: Group, Plural: "clusterroles", Singular: "clusterrole", Kind: "ClusterRole",
		Versions: []registry.Version{{Name: "v1", New: registry.New[rbacv1.ClusterRole](), NewList: registry.New[rbacv1.ClusterRoleList]()}},
		Strategy: registry.Strategy{
			Allocate:                 d.checkClusterRole,
			Validate:                 registry.Validate(validateClusterRole),
			ValidateUpdate:           registry.ValidateUpdate(validateClusterRoleUpdate),
			ValidateName:             validateName,
			CreateOnUpdate:           true,
			AllowUnconditionalUpdate: true,
		},
	}
}

// RoleBindings returns the resource rolebindings.
func RoleBindings(d Deps) *registry.Resource {
	return &registry.Resource{
		Group: Group, Plural: "rolebindings", Singular: "rolebinding", Kind: "RoleBinding", Namespaced: true,
		Versions: []registry.Version{{Name: "v1", New: registry.New[rbacv1.RoleBinding](), NewList: registry.New[rbacv1.RoleBindingList]()}},
		Strategy: registry.Strategy{
			Default:                  registry.Default(func(b *rbacv1.RoleBinding) { defaultBinding(&b.RoleRef, b.Subjects) }),
			Allocate:                 d.checkRoleBinding,
			Validate:                 registry.Validate(validateRoleBinding),
			ValidateUpdate:           registry.ValidateUpdate(validateRoleBindingUpdate),
			ValidateName:             validateName,
			CreateOnUpdate:           true,
			AllowUnconditionalUpdate: true,
		},
		Columns: bindingColumns("roleBinding", rbacv1.RoleBinding{}.SwaggerDoc()["roleRef"]),
		Cells: registry.Cells(func(b *rbacv1.RoleBinding) []any {
			return append([]any{b.Name, refName(&b.RoleRef), table.Since(b.CreationTimestamp)}, subjectCells(b.Subjects)...)
		}),
	}
}

// ClusterRoleBindings returns the resource clusterrolebindings.
func ClusterRoleBindings(d Deps) *registry.Resource {
	return &registry.Resource{
		Group: Group, Plural: "clusterrolebindings", Singular: "clusterrolebinding", Kind: "ClusterRoleBinding",
		Versions: []registry.Version{{Name: "v1", New: registry.New[rbacv1.ClusterRoleBinding](), NewList: registry.New[rbacv1.ClusterRoleBindingList]()}},
		Strategy: registry.Strategy{
			Default:                  registry.Default(func(b *rbacv1.ClusterRoleBinding) { defaultBinding(&b.RoleRef, b.Subjects) }),
			Allocate:                 d.checkClusterRoleBinding,
			Validate:                 registry.Validate(validateClusterRoleBinding),
			ValidateUpdate:           registry.ValidateUpdate(validateClusterRoleBindingUpdate),
			ValidateName:             validateName,
			CreateOnUpdate:           true,
			AllowUnconditionalUpdate: true,
		},
		Columns: bindingColumns("clusterRoleBinding", rbacv1.ClusterRoleBinding{}.SwaggerDoc()["roleRef"]),
		Cells: registry.Cells(func(b *rbacv1.ClusterRoleBinding) []any {
			return append([]any{b.Name, refName(&b.RoleRef), table.Since(b.CreationTimestamp)}, subjectCells(b.Subjects)...)
		}),
	}
}

// validateName allows all valid path segments, so that names such as system:node are valid.
func validateName(name string, _ bool) []string { return content.IsPathSegmentName(name) }

func defaultBinding(ref *rbacv1.RoleRef, subjects []rbacv1.Subject) {
	ref.APIGroup = cmp.Or(ref.APIGroup, Group)
	for i := range subjects {
		if s := &subjects[i]; s.APIGroup == "" && (s.Kind == rbacv1.UserKind || s.Kind == rbacv1.GroupKind) {
			s.APIGroup = Group
		}
	}
}

func bindingColumns(kind, role string) []table.Column {
	return []table.Column{
		table.Name(),
		table.String("Role", role),
		table.Age(),
		table.Wide("Users", "Users in the "+kind),
		table.Wide("Groups", "Groups in the "+kind),
		table.Wide("ServiceAccounts", "ServiceAccounts in the "+kind),
	}
}

func refName(ref *rbacv1.RoleRef) string { return ref.Kind + "/" + ref.Name }

// subjectCells returns the table cells for users, groups and service accounts.
func subjectCells(subjects []rbacv1.Subject) []any {
	var users, groups, accounts []string
	for _, s := range subjects {
		switch s.Kind {
		case rbacv1.UserKind:
			users = append(users, s.Name)
		case rbacv1.GroupKind:
			groups = append(groups, s.Name)
		case rbacv1.ServiceAccountKind:
			accounts = append(accounts, fmt.Sprintf("%s/%s", s.Namespace, s.Name))
		}
	}
	return []any{strings.Join(users, ", "), strings.Join(groups, ", "), strings.Join(accounts, ", ")}
}

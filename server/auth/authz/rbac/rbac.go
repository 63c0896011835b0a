// Package rbac authorizes requests by roles and bindings (rbac.authorization.k8s.io).
//
// Indexes by subject in the shared informers' caches limit each decision to the user's own
// bindings.
package rbac

import (
	"context"
	"errors"
	"fmt"

	"skiff/internal/kube/informers"

	rbacv1 "k8s.io/api/rbac/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	rbaclisters "k8s.io/client-go/listers/rbac/v1"
	"k8s.io/client-go/tools/cache"
)

// Authorizer authorizes requests by roles. It implements authorizer.UnconditionalAuthorizer and
// authorizer.RuleResolver.
type Authorizer struct {
	roles               rbaclisters.RoleLister
	clusterRoles        rbaclisters.ClusterRoleLister
	bindings            cache.Indexer // RoleBindings by namespace and subject
	clusterRoleBindings cache.Indexer // by subject
}

// New returns an Authorizer. The informers must not have started.
func New(in informers.Factory) (*Authorizer, error) {
	rb, crb := in.RoleBindings().Informer(), in.ClusterRoleBindings().Informer()
	if err := errors.Join(
		rb.AddIndexers(cache.Indexers{subjectIndex: roleBindingSubjects}),
		crb.AddIndexers(cache.Indexers{subjectIndex: clusterRoleBindingSubjects}),
	); err != nil {
		return nil, fmt.Errorf("index role bindings: %w", err)
	}
	return &Authorizer{
		roles: in.Roles().Lister(), clusterRoles: in.ClusterRoles().Lister(),
		bindings: rb.GetIndexer(), clusterRoleBindings: crb.GetIndexer(),
	}, nil
}

// Authorize implements authorizer.UnconditionalAuthorizer.
func (a *Authorizer) Authorize(_ context.Context, attrs authorizer.Attributes) (authorizer.Decision, string, error) {
	var errs []error
	allowedBy := ""
	a.visit(attrs.GetUser(), attrs.GetNamespace(), func(g grant, err error) bool {
		if err != nil {
			errs = appendError(errs, err)
			return true
		}
		for i := range g.rules {
			if Allows(&g.rules[i], attrs) {
				allowedBy = g.String()
				return false
			}
		}
		return true
	})
	if allowedBy != "" {
		return authorizer.DecisionAllow, "RBAC: allowed by " + allowedBy, nil
	}
	if len(errs) > 0 {
		return authorizer.DecisionNoOpinion, fmt.Sprintf("RBAC: %v", utilerrors.NewAggregate(errs)), nil
	}
	return authorizer.DecisionNoOpinion, "", nil
}

// maxErrors limits the missing roles in a message, because joining errors takes quadratic time.
const maxErrors = 20

func appendError(errs []error, err error) []error {
	if len(errs) >= maxErrors {
		return errs
	}
	return append(errs, err)
}

// Rules returns all rules that apply to u in the namespace ("" for the cluster). On an error, the
// result lacks the rules of roles that cannot be resolved.
func (a *Authorizer) Rules(u user.Info, namespace string) ([]rbacv1.PolicyRule, error) {
	var rules []rbacv1.PolicyRule
	var errs []error
	a.visit(u, namespace, func(g grant, err error) bool {
		if err != nil {
			errs = appendError(errs, err)
		}
		rules = append(rules, g.rules...)
		return true
	})
	return rules, utilerrors.NewAggregate(errs)
}

// RulesFor implements authorizer.RuleResolver.
func (a *Authorizer) RulesFor(_ context.Context, u user.Info, namespace string) ([]authorizer.ResourceRuleInfo, []authorizer.NonResourceRuleInfo, bool, error) {
	var resources []authorizer.ResourceRuleInfo
	var paths []authorizer.NonResourceRuleInfo
	rules, err := a.Rules(u, namespace)
	for _, r := range rules {
		if len(r.Resources) > 0 {
			resources = append(resources, &authorizer.DefaultResourceRuleInfo{Verbs: r.Verbs, APIGroups: r.APIGroups, Resources: r.Resources, ResourceNames: r.ResourceNames})
		}
		if len(r.NonResourceURLs) > 0 {
			paths = append(paths, &authorizer.DefaultNonResourceRuleInfo{Verbs: r.Verbs, NonResourceURLs: r.NonResourceURLs})
		}
	}
	return resources, paths, false, err
}

// RoleRules returns the rules of the role that a binding in the namespace refers to ("" for a
// ClusterRoleBinding).
func (a *Authorizer) RoleRules(r rbacv1.RoleRef, namespace string) ([]rbacv1.PolicyRule, error) {
	switch r.Kind {
	case "Role":
		role, err := a.roles.Roles(namespace).Get(r.Name)
		if err != nil {
			return nil, err
		}
		return role.Rules, nil
	case "ClusterRole":
		role, err := a.clusterRoles.Get(r.Name)
		if err != nil {
			return nil, err
		}
		return role.Rules, nil
	}
	return nil, fmt.Errorf("unsupported role reference kind: %q", r.Kind)
}

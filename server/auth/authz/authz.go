// Package authz authorizes requests: members of system:masters may do everything, nodes what
// concerns their own objects (package node), and everybody what roles grant (package rbac) or
// webhooks allow (package webhook).
//
//	az, err := authz.New(authz.Config{Informers: factory, Client: client})
//	api.New(api.Config{Authorizer: az, ...})
//
// New must be called before the informers start, because it adds indexes to them. Until the roles
// exist, only system:masters is allowed, and everybody for Config.AlwaysAllowPaths.
package authz

import (
	"context"
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/informers"
	"skiff/server/auth/authz/bootstrap"
	"skiff/server/auth/authz/node"
	"skiff/server/auth/authz/rbac"
	"skiff/server/auth/authz/webhook"
)

// Config configures an Authorizer.
type Config struct {
	// Informers provide pods, roles and bindings.
	Informers informers.Factory
	// Client reads objects that are needed too rarely to be cached (volumes, attachments, resource
	// slices). Its user must be a member of system:masters.
	Client kubernetes.Interface
	// AlwaysAllowPaths are non-resource paths that everybody may use, even before the roles exist:
	// health checks and the server's CA (upstream's --authorization-always-allow-paths).
	AlwaysAllowPaths []string
	// Webhooks is the order of authorizers including webhooks; nil means Node, RBAC.
	Webhooks *webhook.Chain
}

// Authorizer implements authorizer.Authorizer and authorizer.RuleResolver.
type Authorizer struct {
	authorizer.AuthorizerFunc
	// RBAC is the role-based authorizer. Its Resolver returns the permissions of users, for the
	// check that nobody grants more than they have.
	RBAC        *rbac.Authorizer
	chain       []named
	alwaysAllow []string
}

type named struct {
	name string
	member
}

type member interface {
	authorizer.UnconditionalAuthorizer
	authorizer.RuleResolver
}

// New returns an Authorizer.
func New(cfg Config) (*Authorizer, error) {
	r, err := rbac.New(cfg.Informers)
	if err != nil {
		return nil, fmt.Errorf("create authorizer: %w", err)
	}
	n, err := node.New(cfg.Informers.Pods(), cfg.Client, nodeRules())
	if err != nil {
		return nil, fmt.Errorf("create authorizer: %w", err)
	}
	a := &Authorizer{RBAC: r, chain: []named{{"Node", n}, {"RBAC", r}}, alwaysAllow: cfg.AlwaysAllowPaths}
	if cfg.Webhooks != nil {
		a.chain = nil
		for _, m := range cfg.Webhooks.Members {
			switch m.Type {
			case "Node":
				a.chain = append(a.chain, named{"Node", n})
			case "RBAC":
				a.chain = append(a.chain, named{"RBAC", r})
			default:
				a.chain = append(a.chain, named{m.Name, m})
			}
		}
	}
	a.AuthorizerFunc = a.authorize
	return a, nil
}

// nodeRules returns the permissions that all nodes have.
func nodeRules() []rbacv1.PolicyRule {
	for _, r := range bootstrap.ClusterRoles() {
		if r.Name == "system:node" {
			return r.Rules
		}
	}
	return nil
}

// authorize calls the authorizers in order until one allows or denies the request. Otherwise, it
// returns the reasons of all of them, which the user sees.
func (a *Authorizer) authorize(ctx context.Context, attrs authorizer.Attributes) (authorizer.Decision, string, error) {
	if u := attrs.GetUser(); u != nil && slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup) {
		return authorizer.DecisionAllow, "", nil
	}
	if !attrs.IsResourceRequest() && slices.Contains(a.alwaysAllow, attrs.GetPath()) {
		return authorizer.DecisionAllow, "", nil
	}
	var reasons []string
	var errs []error
	for _, m := range a.chain {
		decision, reason, err := m.Authorize(ctx, attrs)
		if decision != authorizer.DecisionNoOpinion {
			return decision, reason, err
		}
		if err != nil {
			errs = append(errs, err)
		}
		if reason != "" {
			reasons = append(reasons, m.name+": "+reason)
		}
	}
	return authorizer.DecisionNoOpinion, strings.Join(reasons, "\n"), utilerrors.NewAggregate(errs)
}

// RulesFor implements authorizer.RuleResolver, for SelfSubjectRulesReviews.
func (a *Authorizer) RulesFor(ctx context.Context, u user.Info, namespace string) ([]authorizer.ResourceRuleInfo, []authorizer.NonResourceRuleInfo, bool, error) {
	var resources []authorizer.ResourceRuleInfo
	var paths []authorizer.NonResourceRuleInfo
	var incomplete bool
	var errs []error
	if slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup) {
		all := []string{"*"}
		resources = append(resources, &authorizer.DefaultResourceRuleInfo{Verbs: all, APIGroups: all, Resources: all})
		paths = append(paths, &authorizer.DefaultNonResourceRuleInfo{Verbs: all, NonResourceURLs: all})
	}
	for _, m := range a.chain {
		r, p, partial, err := m.RulesFor(ctx, u, namespace)
		if err != nil {
			errs = append(errs, err)
		}
		resources, paths, incomplete = append(resources, r...), append(paths, p...), incomplete || partial
	}
	return resources, paths, incomplete, utilerrors.NewAggregate(errs)
}

package controllertest

import (
	_ "embed"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	apirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/rest"

	"skiff/internal/kube/identity"
	"skiff/server/auth/authz/bootstrap"
	"skiff/server/auth/authz/rbac"
	"skiff/server/controllers/reconcile"
)

// Users has a line "CONTROLLER USER" for each controller. `go test ./server/controllers -run TestUsers -update` writes it.
//
//go:embed users.txt
var Users string

// WithUsers gives controllers that have no user the one that they have in a server.
func WithUsers(t testing.TB, list ...reconcile.Controller) []reconcile.Controller {
	t.Helper()
	for i, c := range list {
		if c.User != nil {
			continue
		}
		_, rest, ok := strings.Cut("\n"+Users, "\n"+c.Name+" ")
		if !ok {
			t.Fatalf("the controller %s has no user: add it to the table in server/controllers, and run its TestUsers with -update", c.Name)
		}
		name, _, _ := strings.Cut(rest, "\n")
		if _, account, err := serviceaccount.SplitUsername(name); err == nil {
			list[i].User = identity.Account(account)
		} else if name == identity.APIServer.Name {
			list[i].User = identity.APIServer
		} else {
			list[i].User = identity.New(name)
		}
	}
	return list
}

// Enforce returns a copy of cfg that fails the test with each request that the default roles do not allow. Like in a
// server, the user is that of the request's context, or else u.
func Enforce(t testing.TB, cfg *rest.Config, u *identity.User) *rest.Config {
	cfg = rest.CopyConfig(cfg)
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper { return &enforcer{t: t, user: u, next: next} })
	return cfg
}

type enforcer struct {
	t    testing.TB
	user *identity.User
	next http.RoundTripper
}

var requests = apirequest.RequestInfoFactory{APIPrefixes: sets.NewString("api", "apis"), GrouplessAPIPrefixes: sets.NewString("api")}

// RoundTrip implements http.RoundTripper.
func (e *enforcer) RoundTrip(r *http.Request) (*http.Response, error) {
	i, err := requests.NewRequestInfo(r)
	if err != nil {
		return nil, err
	}
	u := identity.From(r.Context())
	if u == nil {
		u = e.user
	}
	if err := Authorize(authorizer.AttributesRecord{
		User: u, Verb: i.Verb, Namespace: i.Namespace, APIGroup: i.APIGroup, Resource: i.Resource, Subresource: i.Subresource, Name: i.Name,
		ResourceRequest: i.IsResourceRequest, Path: i.Path,
	}); err != nil {
		e.t.Error(err)
	}
	return e.next.RoundTrip(r)
}

var policy = sync.OnceValue(bootstrap.DefaultPolicy)

// Authorize returns an error unless the default roles allow the request.
func Authorize(a authorizer.AttributesRecord) error {
	allows := func(r rbacv1.PolicyRule) bool { return rbac.Allows(&r, a) }
	p := policy()
	for _, b := range p.ClusterRoleBindings {
		if binds(b.Subjects, a.User) && slices.ContainsFunc(p.ClusterRoles, func(r rbacv1.ClusterRole) bool {
			return r.Name == b.RoleRef.Name && slices.ContainsFunc(r.Rules, allows)
		}) {
			return nil
		}
	}
	for _, b := range p.RoleBindings {
		if b.Namespace == a.Namespace && binds(b.Subjects, a.User) && slices.ContainsFunc(p.Roles, func(r rbacv1.Role) bool {
			return r.Namespace == b.Namespace && r.Name == b.RoleRef.Name && slices.ContainsFunc(r.Rules, allows)
		}) {
			return nil
		}
	}
	return fmt.Errorf("no default role lets %s %s %s/%s in group %q, namespace %q (%s)", a.User.GetName(), a.Verb, a.Resource, a.Subresource, a.APIGroup, a.Namespace, a.Path)
}

func binds(subjects []rbacv1.Subject, u user.Info) bool {
	return slices.ContainsFunc(subjects, func(s rbacv1.Subject) bool {
		switch s.Kind {
		case rbacv1.GroupKind:
			return slices.Contains(u.GetGroups(), s.Name)
		case rbacv1.ServiceAccountKind:
			return serviceaccount.MatchesUsername(s.Namespace, s.Name, u.GetName())
		}
		return s.Name == u.GetName()
	})
}

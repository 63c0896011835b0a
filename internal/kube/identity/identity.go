// Package identity has the users as which the parts of a server call its API, in the same process.
//
// All controllers share one client. The user of each request comes from its context:
//
//	config := apiclient.InProcess(identity.Handler(server), identity.ControllerManager)
//	ctx = identity.With(ctx, identity.Account("job-controller"))
//
// See docs/internals/adr/0059-controllers-have-accounts.md.
package identity

import (
	"context"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// AccountLabel is on the ServiceAccounts that Skiff has created for its controllers.
const AccountLabel = "skiff.io/controller-account"

// RefusedMessage is what the server logs if it has refused a request of a User.
const RefusedMessage = "a controller lacks a permission"

// User is a part of the server. No credential yields this type, so a client with the same name is
// not mistaken for it.
type User struct{ user.DefaultInfo }

var (
	// APIServer is the API server's loopback. It may do everything.
	APIServer = New(user.APIServerUser, user.SystemPrivilegedGroup)
	// ControllerManager runs the controllers' own informers, and does what upstream's does without an account.
	ControllerManager = New(user.KubeControllerManager)
	// Scheduler is the scheduler.
	Scheduler = New(user.KubeScheduler)
)

// New returns an authenticated user.
func New(name string, groups ...string) *User {
	return &User{user.DefaultInfo{Name: name, Groups: append(groups, user.AllAuthenticated)}}
}

// DefinitionsInstaller installs the CustomResourceDefinitions in the executable. No token yields this very value.
var DefinitionsInstaller = Account("skiff-definitions-installer")

// Account returns the user of a service account in kube-system. The object need not exist.
func Account(name string) *User {
	return New(serviceaccount.MakeUsername(metav1.NamespaceSystem, name), serviceaccount.MakeGroupNames(metav1.NamespaceSystem)...)
}

// IsOwn reports whether u is a part of this server.
func IsOwn(u user.Info) bool {
	_, ok := u.(*User)
	return ok
}

type key struct{}

// With returns a context whose requests to a Handler are made as u. If u is nil, it returns ctx.
func With(ctx context.Context, u *User) context.Context {
	if u == nil {
		return ctx
	}
	return context.WithValue(ctx, key{}, u)
}

// From returns the user of With, nil if there is none.
func From(ctx context.Context) *User {
	u, _ := ctx.Value(key{}).(*User)
	return u
}

// Handler passes in-process requests to h as the user of their context. Others keep the user of their client.
func Handler(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u := From(r.Context()); u != nil {
			r = r.WithContext(request.WithUser(r.Context(), u))
		}
		h.ServeHTTP(w, r)
	})
}

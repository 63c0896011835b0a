package oracle

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/server/admission"
	"skiff/server/admission/plugins"
	"skiff/server/admission/policy"
	"skiff/server/api"
	"skiff/server/auth/authn"
	"skiff/server/auth/authn/token"
	"skiff/server/auth/authz"
	"skiff/server/auth/authz/bootstrap"
	"skiff/server/extensions/crd/crdtest"
	"skiff/server/registry"
	"skiff/server/registry/admissionregistration"
	"skiff/server/registry/authentication"
	"skiff/server/registry/authorization"
	"skiff/server/registry/builtin"
	"skiff/server/registry/certificates"
	"skiff/server/registry/core"
	"skiff/server/registry/rbac"
	"skiff/server/registry/resource"
	"skiff/store/storetest"
)

// newSkiff returns a transport to Skiff's API server in this process. It is wired like in package
// server as far as that affects responses, but only the controllers of custom resource definitions run.
func newSkiff(t *testing.T) http.RoundTripper {
	var srv *api.Server
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { srv.ServeHTTP(w, r) })
	administrator := apiclient.NewTransport(handler, &user.DefaultInfo{
		Name: "oracle", UID: "oracle", Groups: []string{user.SystemPrivilegedGroup, user.AllAuthenticated},
	})
	config := apiclient.InProcess(handler, &user.DefaultInfo{Name: "server", Groups: []string{user.SystemPrivilegedGroup}})
	admin := kubernetes.NewForConfigOrDie(config)
	params, err := policy.NewParams(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(params.Close)
	informers := informers.New(admin, informers.Options{})
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	issuer, err := token.NewIssuer(token.Config{Issuers: []string{"https://kubernetes.default.svc.cluster.local"}, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	rights, err := authz.New(authz.Config{Informers: informers, Client: admin})
	if err != nil {
		t.Fatal(err)
	}
	users := authn.New(authn.Config{Audiences: issuer.Audiences(), Tokens: []authenticator.Token{issuer.Verifier(token.CachedGetter{
		ServiceAccounts: informers.ServiceAccounts().Lister(), Pods: informers.Pods().Lister(),
		Nodes: informers.Nodes().Lister(), Client: admin,
	})}})
	objects := func(gr schema.GroupResource) (registry.Objects, bool) { return srv.Registry().Store(gr) }
	srv, _ = crdtest.NewServer(t, api.Config{
		Store: storetest.NewMemory(t),
		Resources: builtin.Resources(builtin.Deps{
			Core: core.Deps{
				ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}, Token: issuer.Create, Authorizer: rights, Objects: objects,
			},
			RBAC:           rbac.Deps{Rules: rights.RBAC.Resolver(), Authorizer: rights},
			Certificates:   certificates.Deps{Authorizer: rights},
			Resource:       resource.Deps{Authorizer: rights, Objects: objects},
			Policies:       admissionregistration.Deps{Authorizer: rights, Resource: params.Resource, Objects: objects},
			Authentication: authentication.Deps{Tokens: users, Audiences: issuer.Audiences()},
			Authorization:  authorization.Deps{Authorizer: rights, Rules: rights},
		}),
		Admission: slices.DeleteFunc(
			plugins.New(plugins.Deps{Informers: informers, Client: admin, Authorizer: rights, Params: params}),
			func(p admission.Plugin) bool {
				// The first is off by default in upstream, and the others do not exist there.
				return p.Name() == "DenyServiceExternalIPs" || p.Name() == "UnsupportedFeatureWarning" || p.Name() == "AddressRestriction"
			},
		),
		Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(srv.Shutdown)
	if err := bootstrap.Ensure(t.Context(), admin); err != nil {
		t.Fatal(err)
	}
	informers.Start(t.Context())
	informers.WaitForCacheSync(t.Context())
	return administrator
}

package builtin

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/netip"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/server/admission/plugins"
	"skiff/server/api"
	"skiff/server/api/apitest"
	"skiff/server/auth/authn/token"
	"skiff/server/registry/core"
	"skiff/store/storetest"
)

// newServer returns an API server with all resources and admission.
func newServer(t *testing.T) http.Handler { return newServerWith(t, nil) }

// newServerWith returns a server that connects to nodes through nodes.
func newServerWith(t *testing.T, nodes core.NodeConn) http.Handler {
	t.Helper()
	var srv *api.Server
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { srv.ServeHTTP(w, r) })
	admin := kubernetes.NewForConfigOrDie(apiclient.InProcess(handler, &user.DefaultInfo{Name: "admin", Groups: []string{user.SystemPrivilegedGroup}}))
	informers := informers.New(admin, informers.Options{})
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	issuer, err := token.NewIssuer(token.Config{Issuers: []string{"https://kubernetes.default.svc"}, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	srv, err = api.New(api.Config{
		Store: storetest.NewMemory(t),
		Resources: Resources(Deps{Core: core.Deps{
			ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}, Token: issuer.Create, Nodes: nodes,
		}}),
		Admission: plugins.New(plugins.Deps{
			Informers: informers, Client: admin,
			Authorizer: authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
				return authorizer.DecisionAllow, "", nil
			}),
			Options: plugins.Options{Disable: []string{"UnsupportedFeatureWarning"}}, // the scripts test the resources
		}),
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.Shutdown)
	return srv
}

// TestScripts replays the requests in testdata/scripts. The responses are those of Kubernetes
// v1.37.
func TestScripts(t *testing.T) {
	apitest.Scripts(t, "testdata/scripts/*.txtar", newServer)
}

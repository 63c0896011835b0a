package cli_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/server/api"
	"skiff/server/auth/authn"
	"skiff/server/cluster/join"
	"skiff/server/registry/builtin"
	"skiff/store/storetest"
	"skiff/test/script"
)

// TestTokenScripts runs testdata/token, with an API server for each script.
func TestTokenScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/token",
		Setup: func(e *testscript.Env) error {
			config := filepath.Join(e.WorkDir, ".empty.yaml")
			kubeconfig := filepath.Join(e.WorkDir, "kubeconfig.yaml")
			e.Setenv("SKIFF_CONFIG", config)
			e.Setenv("SKIFF_WRITE_KUBECONFIG", kubeconfig)
			e.Setenv("HASH", serveAPI(t, e.Defer, kubeconfig))
			return os.WriteFile(config, nil, 0o600)
		},
		Cmds: script.Commands(),
	})
}

// serveAPI serves the API on loopback, with the server's own token abcdef, and writes the
// administrator's kubeconfig. It returns the hash of the server CA.
func serveAPI(t *testing.T, atEnd func(func()), kubeconfig string) string {
	t.Helper()
	fatal := func(err error) {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
	}
	p, err := pki.Open(pki.Config{Dir: t.TempDir()})
	fatal(err)
	state := storetest.NewMemory(t)
	server, err := api.New(api.Config{
		Store: state, Resources: builtin.Resources(builtin.Deps{}),
		Authenticator: authn.New(authn.Config{ClientCA: p.Client.Pool}),
		Paths: map[string]http.Handler{
			join.AuthoritiesPath: join.Authorities(p.Server.PEM), join.ServerTokensPath: (&join.ServerTokens{Store: state, Now: time.Now}).Admin(p.Server.Hash),
		},
	})
	fatal(err)
	ctx := t.Context()
	k := kubernetes.NewForConfigOrDie(apiclient.InProcess(server, &user.DefaultInfo{Name: "test", Groups: []string{user.SystemPrivilegedGroup}}))
	fatal(join.PublishServerJoinToken(ctx, k, pki.Token{ID: "abcdef", Secret: "0123456789abcdef"}, "box"))
	info := clusterinfo.Info{ClusterDomain: "cluster.local", Servers: []string{"https://192.0.2.1:6443"}, ClientCA: p.Client.PEM()}
	_, err = k.CoreV1().ConfigMaps(clusterinfo.Namespace).Create(ctx, info.ConfigMap(), metav1.CreateOptions{})
	fatal(err)

	cert, err := p.Certificate(pki.APIServer(pki.ServerNames{NodeIPs: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, ClusterDomain: "cluster.local"}))
	fatal(err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	fatal(err)
	serveCtx, stop := context.WithCancel(ctx)
	done := make(chan error)
	go func() {
		done <- server.Serve(serveCtx, l, &tls.Config{GetCertificate: cert.GetCertificate, ClientAuth: tls.RequestClientCert, NextProtos: []string{"h2", "http/1.1"}})
	}()
	atEnd(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	admin, err := p.Certificate(pki.Admin())
	fatal(err)
	chain, key, err := admin.PEM()
	fatal(err)
	fatal(pki.Kubeconfig{Server: "https://" + l.Addr().String(), CA: p.Server.PEM(), Certificate: chain, Key: key, Cluster: "skiff", User: "admin", Context: "skiff"}.Write(kubeconfig))
	return p.Server.Hash()
}

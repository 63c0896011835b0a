package security

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"skiff/server/auth/authn/oidc/oidctest"
	"skiff/test/e2e/host"
)

// TestOutsiders checks that users can authenticate with tokens from an issuer, get the permissions
// of their groups, and cannot impersonate components of the cluster. Without credentials, almost
// nothing is available, even if roles grant it. Finally, a box joins a server that serves nothing
// without credentials.
func TestOutsiders(t *testing.T) {
	t.Parallel()
	network := host.NewNetwork(t)
	h := host.New(t, host.Config{Network: network})
	id := issuerOn(t, h)
	ca := filepath.Join(h.Dir, "issuer.pem")
	if err := os.WriteFile(ca, []byte(id.CA()), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{
		"--oidc-issuer-url", id.URL, "--oidc-client-id", "skiff", "--oidc-ca-file", ca, "--oidc-signing-algs", "ES256",
		"--oidc-username-prefix", "id:", "--oidc-groups-claim", "groups", "--oidc-groups-prefix", "id:",
		"--pod-security", "baseline", "--enable-admission-plugins", "AlwaysPullImages",
	}
	h.Start(flags...)
	h.Kubectl("create", "clusterrolebinding", "staff-views", "--clusterrole=view", "--group=id:staff")
	h.Kubectl("create", "clusterrolebinding", "a-mistake", "--clusterrole=cluster-admin", "--group=system:unauthenticated", "--group=system:masters")

	t.Run("people", func(t *testing.T) { people(t, h, id) })
	t.Run("anonymous", func(t *testing.T) {
		anonymous(t, h, []string{"/cacerts", "/skiff/v1/servers", "/skiff/v1/migration/box", "/healthz", "/livez", "/readyz", "/version"})
	})
	t.Run("pods", func(t *testing.T) { defaultsOfPods(t, h) })

	// With upstream's default, a role that was created by mistake takes effect.
	h.Stop()
	h.Start(append(flags, "--anonymous-auth=true")...)
	client := stranger(h)
	defer client.CloseIdleConnections()
	if code := status(t, client, http.MethodGet, h.URL()+"/api/v1/secrets", ""); code != http.StatusOK {
		t.Errorf("with anonymous access, and a role for everybody: %d", code)
	}

	h.Stop()
	h.Start(append(flags, "--anonymous-auth=false")...)
	host.New(t, host.Config{Network: network, NodeName: "second"}).StartAgent(h)
	t.Run("nobody", func(t *testing.T) {
		anonymous(t, h, []string{"/cacerts", "/skiff/v1/servers", "/skiff/v1/migration/box"})
	})
	t.Run("another server", func(t *testing.T) {
		other := host.New(t, host.Config{Network: network, NodeName: "third"})
		other.Start("--server", h.URL(), "--token", strings.TrimSpace(h.Skiff("token", "create", "--role", "server")))
		alike(t, other)
	})
}

// alike checks that a server that has joined without any of the flags accepts the same users and
// writes as the first one.
func alike(t *testing.T, h *host.Host) {
	client := stranger(h)
	defer client.CloseIdleConnections()
	for path, want := range map[string]int{"/livez": http.StatusUnauthorized, "/api/v1/secrets": http.StatusUnauthorized, "/cacerts": http.StatusOK} {
		if code := status(t, client, http.MethodGet, h.URL()+path, ""); code != want {
			t.Errorf("%s: %d, want %d", path, code, want)
		}
	}
	if r := createPod(t, h, "default", `"hostNetwork":true,`); !strings.Contains(r.Stderr, "violates PodSecurity") {
		t.Errorf("a pod in the host's network: %s%s", r.Stdout, r.Stderr)
	}
}

// issuerOn starts an issuer of ID tokens on the host's loopback interface.
func issuerOn(t *testing.T, h *host.Host) *oidctest.Issuer {
	t.Helper()
	var l net.Listener
	if err := h.Inside(func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return oidctest.New(t, l)
}

// people authenticates users, one of them with kubectl.
func people(t *testing.T, h *host.Host, id *oidctest.Issuer) {
	type claims = map[string]any
	staff := id.Token(claims{"groups": []string{"staff"}})
	client := stranger(h)
	defer client.CloseIdleConnections()
	const services, secrets = "/api/v1/services", "/api/v1/secrets"
	for what, c := range map[string]struct {
		token, path string
		want        int
	}{
		"what staff may":   {staff, services, http.StatusOK},
		"what it may not":  {staff, secrets, http.StatusForbidden},
		"not staff":        {id.Token(nil), services, http.StatusForbidden},
		"an administrator": {id.Token(claims{"groups": []string{"system:masters"}}), secrets, http.StatusForbidden}, // a member of id:system:masters
		"for another site": {id.Token(claims{"aud": "shop"}), services, http.StatusUnauthorized},
		"expired":          {id.Token(claims{"exp": time.Now().Add(-time.Hour).Unix()}), services, http.StatusUnauthorized},
		"unsigned":         {id.Unsigned(claims{"groups": []string{"staff"}}), services, http.StatusUnauthorized},
		"rubbish":          {"rubbish", services, http.StatusUnauthorized},
		"huge":             {strings.Repeat("a", 100<<10), services, http.StatusUnauthorized},
	} {
		if code := status(t, client, http.MethodGet, h.URL()+c.path, c.token); code != c.want {
			t.Errorf("%s: %d, want %d", what, code, c.want)
		}
	}
	cfg, admin := clientcmdapi.NewConfig(), h.RESTConfig()
	cfg.Clusters["it"] = &clientcmdapi.Cluster{Server: admin.Host, CertificateAuthorityData: admin.CAData}
	cfg.AuthInfos["it"] = &clientcmdapi.AuthInfo{Token: staff}
	cfg.Contexts["it"] = &clientcmdapi.Context{Cluster: "it", AuthInfo: "it"}
	cfg.CurrentContext = "it"
	file := filepath.Join(h.Dir, "carol.yaml")
	if err := clientcmd.WriteToFile(*cfg, file); err != nil {
		t.Fatal(err)
	}
	out := h.Kubectl("--kubeconfig", file, "auth", "whoami", "-o", "jsonpath={.status.userInfo.username},{.status.userInfo.groups}")
	if want := `id:carol,["id:staff","system:authenticated"]`; out != want {
		t.Errorf("with kubectl: %s, want %s", out, want)
	}
}

// stranger returns a client without a certificate.
func stranger(h *host.Host) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: h.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
}

// anonymous requests every path of the server without credentials: the open ones are served, and
// all others return 401.
func anonymous(t *testing.T, h *host.Host, open []string) {
	client := stranger(h)
	defer client.CloseIdleConnections()
	paths := allPaths(t, h)
	for _, p := range open {
		paths = append(paths, p, p+"/", p+"/ping")
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodDelete} {
			code := status(t, client, method, h.URL()+path, "")
			if slices.Contains(open, path) == (code == http.StatusUnauthorized) {
				t.Errorf("%s %s: %d", method, path, code)
			}
		}
	}
}

func status(t *testing.T, client *http.Client, method, url, token string) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatalf("%s %s: %v", method, url, err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<20))
	return resp.StatusCode
}

// allPaths returns the paths in the server's index and in its OpenAPI document, with names filled
// in.
func allPaths(t *testing.T, h *host.Host) []string {
	t.Helper()
	var index struct{ Paths []string }
	var docs struct{ Paths map[string]any }
	for path, into := range map[string]any{"/": &index, "/openapi/v2": &docs} {
		if err := json.Unmarshal([]byte(h.Kubectl("get", "--raw", path)), into); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	paths := append(index.Paths, "/", "/debug/pprof/", "/debug/pprof/heap", "/skiff/v1/nothing", "/nothing")
	for path := range docs.Paths {
		paths = append(paths, strings.NewReplacer("{namespace}", "default", "{name}", "x", "{path}", "x").Replace(path))
	}
	if len(paths) < 250 {
		t.Fatalf("only %d paths are served", len(paths))
	}
	return paths
}

// defaultsOfPods checks that the flags for pods apply in every namespace except kube-system.
func defaultsOfPods(t *testing.T, h *host.Host) {
	h.Kubectl("create", "namespace", "free")
	h.Kubectl("label", "namespace", "free", "pod-security.kubernetes.io/enforce=privileged")
	for _, c := range []struct{ namespace, options, want string }{
		{"default", "", "Always"},
		{"default", `"hostNetwork":true,`, `violates PodSecurity "baseline:latest"`},
		{"kube-system", `"hostNetwork":true,`, "Always"},
		{"free", `"hostNetwork":true,`, "Always"},
	} {
		if r := createPod(t, h, c.namespace, c.options); !strings.Contains(r.Stdout+r.Stderr, c.want) {
			t.Errorf("%s, %s: %s%s\nwant %s", c.namespace, c.options, r.Stdout, r.Stderr, c.want)
		}
	}
}

// createPod creates a pod and prints its image pull policy, if it is admitted.
func createPod(t *testing.T, h *host.Host, namespace, options string) host.Result {
	t.Helper()
	text := fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p","namespace":%q},"spec":{%s"containers":[{"name":"c","image":"i:1"}]}}`, namespace, options)
	cmd := h.Command(t.Context(), "kubectl", "create", "--dry-run=server", "-f", "-", "-o", "jsonpath={.spec.containers[0].imagePullPolicy}")
	cmd.Stdin = strings.NewReader(text)
	return h.Finish(cmd)
}

package security

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"

	"skiff/agent/join"
	"skiff/internal/pki"
	"skiff/test/e2e/host"
	"skiff/test/script"
)

// forgedSecret is a bootstrap token that claims to be for servers.
const forgedSecret = `apiVersion: v1
kind: Secret
metadata: {name: bootstrap-token-forged, namespace: kube-system}
type: bootstrap.kubernetes.io/token
stringData:
  token-id: forged
  token-secret: 0123456789abcdef
  usage-bootstrap-authentication: "true"
  auth-extra-groups: system:bootstrappers:skiff:server
`

// TestServerTokens checks that the credentials for servers, which lead to the keys of all CAs,
// cannot be written or read by the administrators of kube-system or programs there, and that each
// token is valid for one box.
func TestServerTokens(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one := host.New(t, host.Config{Network: lan, NodeName: "one"})
	one.Start("--disable-agent")
	two, three := host.New(t, host.Config{Network: lan, NodeName: "two"}), host.New(t, host.Config{Network: lan, NodeName: "three"})
	hash := strings.Split(one.Token(), ".")[1]

	one.Kubectl("-n", "kube-system", "create", "role", "everything", "--verb=*", "--resource=*.*")
	one.Kubectl("-n", "kube-system", "create", "rolebinding", "everything", "--role=everything", "--user=mallory")
	mallory := newTenant(t, one, "mallory")
	create(t, one, forgedSecret, "--as=mallory")
	refuses(t, two, one, fmt.Sprintf("skiff.%s.forged.0123456789abcdef", hash), "the token is for agents, not servers")
	for _, r := range []struct{ method, path, body string }{
		{http.MethodGet, "/skiff/v1/server-tokens/", ""},
		{http.MethodPost, "/skiff/v1/server-tokens/", "{}"},
		{http.MethodPost, "/skiff/v1/authorities", "{}"},
		{http.MethodPost, "/skiff/v1/backup", "{}"},
		{http.MethodGet, "/skiff/v1/manifests", ""},
		{http.MethodPost, "/skiff/v1/manifests?name=a.yaml", ""},
		{http.MethodDelete, "/skiff/v1/manifests?name=a.yaml", ""},
		// These objects determine the identities of nodes and of their clients.
		{http.MethodPatch, "/api/v1/namespaces/kube-system/configmaps/skiff-cluster", `{"data":{"client-ca":"mine"}}`},
		{http.MethodDelete, "/api/v1/namespaces/kube-system/configmaps/skiff-cluster", ""},
		{http.MethodPost, "/api/v1/namespaces/kube-system/configmaps", `{"metadata":{"name":"skiff-node-key.one"},"data":{"public-key":"mine"}}`},
		{http.MethodPost, "/api/v1/namespaces/kube-system/configmaps", `{"metadata":{"generateName":"skiff-node-key.a"},"data":{"public-key":"mine"}}`},
	} {
		if code, answer := mallory.do(r.method, r.path, r.body); code != http.StatusForbidden {
			t.Errorf("%s %s %s: %d %.200s", r.method, r.path, r.body, code, answer)
		}
	}

	token := strings.TrimSpace(one.Skiff("token", "create", "--role", "server"))
	if all := one.Kubectl("get", "secrets,configmaps", "-A", "-o", "yaml"); strings.Contains(all, strings.Split(token, ".")[2]) {
		t.Error("the API has the token of a server")
	}
	two.Start("--disable-agent", "--server", one.URL(), "--token", token)
	refuses(t, three, one, token, "it is wrong, has expired, was used or was deleted")
}

// refuses checks that a box cannot become a server with a token, and is refused within seconds.
func refuses(t *testing.T, box, server *host.Host, token, why string) {
	t.Helper()
	r := box.Run("timeout", "20", box.Binary, "server", "--disable-agent", "--server", server.URL(), "--token", token)
	if r.Code != 1 || !strings.Contains(r.Stderr, why) {
		t.Errorf("a server with the token %s: exit code %d, want 1 and %q\n%s", token, r.Code, why, r.Stderr)
	}
}

// create creates the objects of a manifest.
func create(t *testing.T, h *host.Host, manifest string, flags ...string) {
	t.Helper()
	cmd := h.Command(t.Context(), "kubectl", append([]string{"create", "-f", "-"}, flags...)...)
	cmd.Stdin = strings.NewReader(manifest)
	if r := h.Finish(cmd); r.Code != 0 {
		t.Fatalf("kubectl create: %s", r.Stderr)
	}
}

// TestNodesAreNoServers checks that a box with a join token, which can become a node, cannot get a
// certificate that servers or API clients would accept as that of a server.
func TestNodesAreNoServers(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one, two := host.New(t, host.Config{Network: lan, NodeName: "one"}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	one.Start("--disable-agent", "--tls-san", "api.example")
	two.Start("--disable-agent", "--tls-san", "other.example,192.0.2.99", "--server", one.URL(), "--token", strings.TrimSpace(one.Skiff("token", "create", "--role", "server")))
	token, err := pki.ParseToken(one.Token())
	if err != nil {
		t.Fatal(err)
	}
	as := func(name string) (*join.NodeIdentity, error) {
		return join.Join(t.Context(), join.Config{Dir: t.TempDir(), NodeName: name, Server: one.URL(), Token: token, Dial: one.Dial, Logger: slog.New(slog.DiscardHandler)})
	}
	// The second server publishes its names shortly after it is ready.
	eventually(t, "no node can have the name of a server", func() error {
		if m, err := as("other.example"); err == nil {
			m.Close()
			return errors.New("one has joined")
		}
		return nil
	})
	for _, name := range []string{"api.example", "other.example", "kubernetes", "localhost"} {
		if m, err := as(name); err == nil || !strings.Contains(err.Error(), "is a name of the server") {
			t.Errorf("a node called %s: %v, %v", name, m, err)
		}
	}
	m, err := as("leaf")
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	clients, err := kubernetes.NewForConfig(m.RESTConfig())
	if err != nil {
		t.Fatal(err)
	}
	for _, ip := range []string{one.Addr.String(), two.Addr.String(), "192.0.2.99", "10.43.0.1"} {
		if chain, why := requestServing(t, clients, m, "leaf", ip); chain != nil || !strings.Contains(why, "cannot have the address") {
			t.Errorf("a node with the address %s: %s", ip, why)
		}
	}
	for _, dns := range []string{"one", "two", "other.example", "kubernetes.default.svc"} {
		if chain, why := requestServing(t, clients, m, dns, "192.0.2.77"); chain != nil || !strings.Contains(why, "is not a name of node") {
			t.Errorf("a node with the name %s: %s", dns, why)
		}
	}
	chain, why := requestServing(t, clients, m, "leaf", "192.0.2.77")
	if chain == nil {
		t.Fatalf("the node's own names: %s", why)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(one.RESTConfig().CAData)
	block, _ := pem.Decode(chain)
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots}); err == nil {
		t.Error("API clients trust the certificates of nodes")
	}
}

// TestServerTakesName checks that an agent loses its access when a server joins with its name, with which it would be
// trusted like that server.
func TestServerTakesName(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one, two := host.New(t, host.Config{Network: lan, NodeName: "one"}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	one.Start("--disable-agent")
	token, err := pki.ParseToken(one.Token())
	if err != nil {
		t.Fatal(err)
	}
	cfg := join.Config{Dir: t.TempDir(), NodeName: "two", Server: one.URL(), Token: token, Dial: one.Dial, Logger: slog.New(slog.DiscardHandler)}
	agent, err := join.Join(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer agent.Close()
	services := kubernetes.NewForConfigOrDie(agent.RESTConfig()).CoreV1().Services("")
	w, err := services.Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()

	two.Start("--witness", "--server", one.URL(), "--token", strings.TrimSpace(one.Skiff("token", "create", "--role", "server")))
	eventually(t, "the agent's watch ends", func() error {
		select {
		case _, open := <-w.ResultChan():
			if !open {
				return nil
			}
		default:
		}
		return errors.New("it is open")
	})
	if _, err := services.List(t.Context(), metav1.ListOptions{}); !strings.Contains(fmt.Sprint(err), `a server has joined as "two"`) {
		t.Errorf("the agent's request: %v", err)
	}
	cfg.Dir = t.TempDir()
	if _, err := join.Join(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), "is a name of the server") {
		t.Errorf("another agent with the witness's name: %v", err)
	}
}

// requestServing requests a serving certificate for a node, and returns it, or the reason for the
// denial.
func requestServing(t *testing.T, clients kubernetes.Interface, m *join.NodeIdentity, dns, ip string) (chain []byte, why string) {
	t.Helper()
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject: pkix.Name{CommonName: "system:node:leaf", Organization: []string{"system:nodes"}}, DNSNames: []string{dns}, IPAddresses: []net.IP{net.ParseIP(ip)},
	}, m.Key().(*ecdsa.PrivateKey))
	if err != nil {
		t.Fatal(err)
	}
	requests := clients.CertificatesV1().CertificateSigningRequests()
	csr, err := requests.Create(t.Context(), &certificatesv1.CertificateSigningRequest{
		GenerateName: "csr-",
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
			SignerName: certificatesv1.KubeletServingSignerName, Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageServerAuth},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the request gets a response", func() error {
		now, err := requests.Get(t.Context(), csr.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		chain, why = now.Status.Certificate, ""
		for _, c := range now.Status.Conditions {
			why = c.Message
			if c.Type == certificatesv1.CertificateDenied {
				return nil
			}
		}
		if chain == nil {
			return errors.New("it is open")
		}
		return nil
	})
	return chain, why
}

// eventually fails the test if check does not succeed in time.
func eventually(t *testing.T, wanted string, check func() error) {
	t.Helper()
	const patience = time.Minute
	for begin := time.Now(); ; script.Pause(begin) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(begin) > patience {
			t.Fatalf("timeout after %s: %s: %v", patience, wanted, err)
		}
	}
}

// TestRotateAuthorities replaces all CAs of two servers and an agent while clients write and watch,
// and a pod uses the API. At the end, certificates from the old CAs are no longer accepted, also
// for a node that was down.
func TestRotateAuthorities(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one, two := host.New(t, host.Config{Network: lan, NodeName: "one"}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	leaf, away := host.New(t, host.Config{Network: lan, NodeName: "leaf"}), host.New(t, host.Config{Network: lan, NodeName: "away"})
	one.Start("--disable-agent")
	away.StartAgent(one)
	away.Stop()
	two.Start("--disable-agent", "--server", one.URL(), "--token", strings.TrimSpace(one.Skiff("token", "create", "--role", "server")))
	leaf.StartAgent(one)
	leaf.ImportBox()
	// Set the node name, because the node that is down still counts as Ready for a while.
	one.Kubectl("run", "client", "--image="+host.BoxImage, `--overrides={"spec":{"nodeName":"leaf"}}`, "--", "probe", "api")
	one.Kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=60s")
	before := one.RESTConfig()
	joinToken := one.Token()
	one.Skiff("token", "create", "--ttl", "0")
	one.Skiff("token", "create", "--role", "server")
	load := begin(t, one, two)

	one.Skiff("certificate", "rotate-ca")
	eventually(t, "all servers have caught up", func() error {
		if status := two.Skiff("certificate", "status"); !strings.Contains(status, "The new CAs sign") || strings.Count(status, "not yet") != 1 {
			return errors.New(status)
		}
		return nil
	})
	load.goOn(t)
	asked := one.Kubectl("logs", "client")
	eventually(t, "the pod continues", func() error {
		if now := one.Kubectl("logs", "client"); len(now) < len(asked)+20 {
			return errors.New(now)
		}
		return nil
	})
	load.end(t)
	if said := one.Kubectl("logs", "client"); strings.Contains(said, "failed") {
		t.Errorf("requests of the pod failed:\n%s", said)
	}

	if r := one.Run("skiff", "certificate", "rotate-ca", "--finish"); r.Code != 1 || !strings.Contains(r.Stderr, "node away would be locked out") {
		t.Errorf("finished without a node: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	two.Skiff("certificate", "rotate-ca", "--finish", "--force")
	eventually(t, "certificates from old CAs are no longer accepted", func() error {
		old, err := kubernetes.NewForConfig(before)
		if err != nil {
			return err
		}
		if _, err = old.CoreV1().Namespaces().List(t.Context(), metav1.ListOptions{}); err == nil || !strings.Contains(err.Error(), "Unauthorized") {
			return fmt.Errorf("the request succeeds: %v", err)
		}
		return nil
	})
	for _, h := range []*host.Host{one, two} {
		eventually(t, "logs are available through "+h.NodeName, func() error {
			if r := h.Run("kubectl", "exec", "client", "--", "echo", "here"); r.Stdout != "here\n" {
				return errors.New(r.Stderr)
			}
			return nil
		})
	}
	if said := one.Kubectl("logs", "client"); strings.Contains(said, "failed") {
		t.Errorf("requests of the pod failed:\n%s", said)
	}
	eventually(t, "the pod has the new CA", func() error {
		want := one.Kubectl("get", "configmap", "kube-root-ca.crt", "-o", `jsonpath={.data.ca\.crt}`)
		if got := one.Kubectl("exec", "client", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"); got != want || strings.Count(got, "BEGIN") != 1 {
			return fmt.Errorf("it has\n%s\nand not\n%s", got, want)
		}
		return nil
	})
	eventually(t, "each server has its own token again, and there are no others", func() error {
		if list := two.Skiff("token", "list"); strings.Count(list, "\n") != 3 || strings.Count(list, "The token of server") != 2 {
			return errors.New(list)
		}
		return nil
	})
	// Anyone who knows the old token can compute the hash in the new one.
	parts := strings.Split(joinToken, ".")
	parts[1] = strings.Split(one.Token(), ".")[1]
	for token, why := range map[string]string{
		"":                       "the server no longer accepts this node's certificate, join again with a new token",
		joinToken:                "none of the server's CAs match the hash in the token",
		strings.Join(parts, "."): "the server rejects the token",
	} {
		r := away.Run("timeout", "20", away.Binary, "agent", "--server", one.URL(), "--token", token)
		if r.Code != 1 || !strings.Contains(r.Stderr, why) {
			t.Errorf("a node that was away, with the token %q: exit code %d\n%s", token, r.Code, r.Stderr)
		}
	}
	away.StartAgent(one)
	two.Stop()
	two.Start("--disable-agent")
	leaf.Stop()
	leaf.StartAgent(two)
	one.Kubectl("wait", "--for=condition=Ready", "node/leaf", "node/away", "--timeout=60s")
}

// load uses the API during the replacement with the original credentials: a client for each server
// writes, and another one watches all changes.
type load struct {
	stop func()
	seen atomic.Int64
	done errgroup.Group
}

func begin(t *testing.T, servers ...*host.Host) *load {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	l := &load{stop: stop}
	for i, h := range servers {
		client, err := kubernetes.NewForConfig(h.RESTConfig())
		if err != nil {
			t.Fatal(err)
		}
		maps := client.CoreV1().ConfigMaps(metav1.NamespaceDefault)
		if i == 0 {
			w, err := maps.Watch(ctx, metav1.ListOptions{LabelSelector: "load"})
			if err != nil {
				t.Fatal(err)
			}
			l.done.Go(func() error { return l.watch(ctx, w) })
		}
		l.done.Go(func() error {
			for n := 0; ctx.Err() == nil; n++ {
				cm := &corev1.ConfigMap{Name: fmt.Sprintf("%s-%d", h.NodeName, n), Labels: map[string]string{"load": ""}}
				if _, err := maps.Create(ctx, cm, metav1.CreateOptions{}); err != nil && ctx.Err() == nil {
					return fmt.Errorf("write through %s: %w", h.NodeName, err)
				}
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		})
	}
	return l
}

func (l *load) watch(ctx context.Context, w watch.Interface) error {
	for event := range w.ResultChan() {
		if event.Type == watch.Error && ctx.Err() == nil {
			return fmt.Errorf("the watch: %v", event.Object)
		}
		l.seen.Add(1)
	}
	if ctx.Err() == nil {
		return errors.New("the watch ended")
	}
	return nil
}

// goOn returns when more writes have been seen.
func (l *load) goOn(t *testing.T) {
	t.Helper()
	had := l.seen.Load()
	eventually(t, "writes are seen", func() error {
		if l.seen.Load() < had+50 {
			return errors.New("too few")
		}
		return nil
	})
}

// end stops the load, and reports errors.
func (l *load) end(t *testing.T) {
	t.Helper()
	l.stop()
	if err := l.done.Wait(); err != nil {
		t.Error(err)
	}
	t.Logf("%d writes were seen", l.seen.Load())
}

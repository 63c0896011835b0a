package security

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/pki"
	"skiff/server/auth/authn/token"
	"skiff/server/backup"
	"skiff/server/cluster/peertls"
	"skiff/test/e2e/host"
)

// TestStolenServer takes one of three servers away. Its thief uses all that he can make of its disk, also while the
// others replace their keys.
func TestStolenServer(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	box := func(name string) *host.Host { return host.New(t, host.Config{Network: lan, NodeName: name}) }
	one, two, stolen, leaf, away := box("one"), box("two"), box("stolen"), box("leaf"), box("away")
	one.Start("--disable-agent")
	for _, h := range []*host.Host{two, stolen} {
		h.Start("--disable-agent", "--server", one.URL(), "--token", strings.TrimSpace(one.Skiff("token", "create", "--role", "server")))
	}
	away.StartAgent(one)
	away.Stop()
	leaf.StartAgent(one)
	startAPIClient(t, one, leaf)
	m := steal(t, stolen, two, leaf)
	stolen.Kill()
	eventually(t, "the others miss the server", func() error {
		if list := one.Run("skiff", "node", "list"); !strings.Contains(list.Stdout, "leader") || strings.Count(list.Stdout, " now ") != 2 {
			return errors.New(list.Stdout + list.Stderr)
		}
		return nil
	})
	for flags, why := range map[string]string{"": "server stolen is not responding", "--remove stoeln": "stoeln is not a server"} {
		if r := one.Run("skiff", strings.Fields("certificate replace-all "+flags)...); r.Code != 1 || !strings.Contains(r.Stderr, why) {
			t.Fatalf("replace-all %s: exit code %d\n%s%s", flags, r.Code, r.Stdout, r.Stderr)
		}
	}

	said := m.during(func() string { return one.Skiff("certificate", "replace-all", "--remove", "stolen") })
	if !regexp.MustCompile(`These nodes did not respond: away\b`).MatchString(said) {
		t.Errorf("the node that is off is not named:\n%s", said)
	}
	m.isLockedOut(one, said)
	awaitAPIClient(t, two)
	away.ResumeAgent()
	eventually(t, "the node that was off gets the new CAs without a token", func() error {
		if status := two.Skiff("certificate", "status"); strings.Contains(status, "not yet") || strings.Contains(status, "stolen") {
			return errors.New(status)
		}
		return nil
	})
}

// TestRestoreAfterTheft takes the steps of docs/operations/certificates.md with a backup that has the stolen keys.
func TestRestoreAfterTheft(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	box := func(name string) *host.Host { return host.New(t, host.Config{Network: lan, NodeName: name}) }
	one, two, stolen := box("one"), box("two"), box("stolen")
	one.Start("--disable-agent")
	joining := func() []string {
		return []string{"--server", one.URL(), "--token", strings.TrimSpace(one.Skiff("token", "create", "--role", "server"))}
	}
	two.Start(append(joining(), "--disable-agent")...)
	stolen.StartAgent(one) // which gives its node a key that the cluster has on record
	stolen.Stop()
	stolen.Rejoin(append([]string{"server"}, joining()...)...)
	eventually(t, "the node is known as a server's", func() error {
		return errorUnless(one.Kubectl("get", "nodes", "-o", "name", "-l", "node-role.kubernetes.io/control-plane"), "stolen")
	})
	older := filepath.Join(one.Dir, "older")
	one.Skiff("backup", "save", older)
	stolen.Kill()
	one.Skiff("certificate", "replace-all", "--remove", "stolen")

	two.Stop()
	one.Stop()
	if r := one.Run("skiff", "backup", "restore", older); r.Code != 0 || !strings.Contains(r.Stderr, "stop them first") {
		t.Fatalf("restore: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	one.Start("--disable-agent")
	two.Rejoin(append([]string{"server", "--disable-agent"}, joining()...)...)
	one.Skiff("certificate", "replace-all", "--remove", "stolen")
	eventually(t, "nothing is left of the stolen server", func() error {
		if left := two.Run("kubectl", "get", "nodes", "-o", "name"); left.Code != 0 || strings.Contains(left.Stdout, "node/stolen") {
			return errors.New(left.Stdout + left.Stderr)
		}
		return nil
	})

	two.Stop()
	two.Start("--disable-agent", "--pod-security", "baseline")
	eventually(t, "the status shows that a protection is only on one server", func() error {
		return errorUnless(one.Run("skiff", "status").Stdout, "the setting pod-security is not the same on one as on two")
	})
}

// errorUnless returns the output as an error unless it contains the text.
func errorUnless(output, text string) error {
	if !strings.Contains(output, text) {
		return errors.New(output)
	}
	return nil
}

// TestCopiedDisk replaces the keys of a single server, whose backups have a passphrase of the user's, in the middle
// of a rotation.
func TestCopiedDisk(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	own := filepath.Join(h.Dir, "passphrase")
	write(t, own, "the user's own\n", 0o600)
	h.Start("--backup-passphrase-file", own)
	startAPIClient(t, h, h)
	h.Kubectl("create", "ingress", "shop", "--rule=shop.example/=shop:80,tls")
	h.Kubectl("create", "secret", "generic", "database", "--from-literal=password=x")
	ingressKeys := func() (keys []string) {
		eventually(t, "the host has a certificate from the cluster's CA", func() error {
			keys = strings.Fields(h.Kubectl("get", "secrets", "-n", "kube-system", "-o", `jsonpath={.items[*].data.tls\.key}`))
			if len(keys) != 2 {
				return fmt.Errorf("there are %d keys", len(keys))
			}
			return nil
		})
		return keys
	}
	before, older := ingressKeys(), filepath.Join(h.Dir, "older")
	h.Skiff("backup", "save", older)
	write(t, filepath.Join(h.DataDir, "agent", "wireguard.key"), base64.StdEncoding.EncodeToString([]byte(rand.Text()+"......")), 0o600)
	orPanic(pki.OpenKey(filepath.Join(h.DataDir, "agent", "node.key"))) // as if it had been an agent
	m := steal(t, h, h, h)
	disk := secretsOn(t, h)
	h.Skiff("certificate", "rotate-ca")

	said := m.during(func() string { return h.Skiff("certificate", "replace-all") })
	m.isLockedOut(h, said)
	awaitAPIClient(t, h)
	for _, want := range []string{"1 in default", "backup-passphrase-file: that passphrase is no longer used"} {
		if !strings.Contains(said, want) {
			t.Errorf("the command does not say %q:\n%s", want, said)
		}
	}
	for secret, file := range secretsOn(t, h) {
		if disk[secret] != "" {
			t.Errorf("%s still has a secret of the stolen %s", file, disk[secret])
		}
	}
	for _, key := range ingressKeys() {
		if key == before[0] || key == before[1] {
			t.Error("a key for Ingresses is the same")
		}
	}
	if r := h.Run("skiff", "backup", "verify", older); r.Code != 0 || !strings.Contains(r.Stderr, "a restore brings them back") {
		t.Errorf("the older backup: exit code %d, %s", r.Code, r.Stderr)
	}
	if r := h.Run("skiff", "backup", "save", "--backup-passphrase-file", own, older+"2"); r.Code != 1 || !strings.Contains(r.Stderr, "after a theft") {
		t.Errorf("a backup with the stolen passphrase: exit code %d, %s", r.Code, r.Stderr)
	}
	h.Stop()
	h.Start("--backup-passphrase-file", own)
	m.isLockedOut(h, said)
}

// startAPIClient starts a pod that uses the API.
func startAPIClient(t *testing.T, server, node *host.Host) {
	t.Helper()
	node.ImportBox()
	server.Kubectl("run", "client", "--image="+host.BoxImage, `--overrides={"spec":{"nodeName":"`+node.NodeName+`"}}`, "--", "probe", "api")
	server.Kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=120s")
}

// awaitAPIClient waits until the requests of that pod succeed, without a restart.
func awaitAPIClient(t *testing.T, server *host.Host) {
	t.Helper()
	eventually(t, "the pod uses the API", func() error {
		r := server.Run("kubectl", "logs", "client", "--tail=2")
		if strings.Count(r.Stdout, "asked") != 2 {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	if restarts := server.Kubectl("get", "pod", "client", "-o", "jsonpath={.status.containerStatuses[0].restartCount}"); restarts != "0" {
		t.Errorf("the pod has restarted %s times", restarts)
	}
}

// secretsOn returns the secrets on a server's disk, with their files: all private keys, and the content of the files
// that have a secret in another form.
func secretsOn(t *testing.T, h *host.Host) map[string]string {
	t.Helper()
	found := map[string]string{}
	key := regexp.MustCompile(`(?s)PRIVATE KEY-----\n.*?-----END|client-key-data: \S+`)
	other := regexp.MustCompile(`/(token|encryption-key\.json|[^/]*\.secret|wireguard\.key|handover\.key)$`)
	look := func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && regexp.MustCompile(`/(bin|containerd|pods|logs)$`).MatchString(path) {
			return fs.SkipDir // programs, and what belongs to pods
		}
		if err != nil || !e.Type().IsRegular() {
			return nil
		}
		data, _ := os.ReadFile(path) // it may be gone
		for _, secret := range key.FindAll(data, -1) {
			found[string(secret)] = path
		}
		if other.MatchString(path) {
			found[string(data)] = path
		}
		return nil
	}
	if err := errors.Join(filepath.WalkDir(h.DataDir, look), filepath.WalkDir(h.Kubeconfig, look)); err != nil || len(found) < 10 {
		t.Fatalf("%d secrets, %v", len(found), err)
	}
	return found
}

// robber has a copy of a server's disk, and reaches a server and a node.
type robber struct {
	t            *testing.T
	server, node *host.Host
	admin        kubernetes.Interface
	passphrases  []string
	// credentials return an error if they are refused. streams are closed when his open requests end.
	credentials map[string]func() error
	streams     map[string]chan struct{}
	// backups are those that he got with a passphrase of his own.
	backups [][]byte
}

// steal makes all credentials that a server's disk gives, and checks that they work.
func steal(t *testing.T, from, target, node *host.Host) *robber {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "pki")
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(from.DataDir, "pki"))); err != nil {
		t.Fatal(err)
	}
	p := orPanic(pki.Open(pki.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)}))
	cfg := target.RESTConfig()
	cfg.CertData, cfg.KeyData, cfg.QPS = from.RESTConfig().CertData, from.RESTConfig().KeyData, -1
	m := &robber{t: t, server: target, node: node, admin: kubernetes.NewForConfigOrDie(cfg), streams: map[string]chan struct{}{}}
	m.passphrases = []string{orPanic(pki.Secret(dir, "backup")), strings.TrimSpace(from.Skiff("backup", "passphrase"))}

	target.Kubectl("create", "serviceaccount", "deployer")
	target.Kubectl("create", "clusterrolebinding", "deployer", "--clusterrole=cluster-admin", "--serviceaccount=default:deployer")
	create(t, target, "{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: deployer, annotations: {kubernetes.io/service-account.name: deployer}}}")
	account := orPanic(m.admin.CoreV1().ServiceAccounts("default").Get(t.Context(), "deployer", metav1.GetOptions{}))
	issuer := orPanic(token.NewIssuer(token.Config{Issuers: []string{"https://kubernetes.default.svc.cluster.local"}, Key: p.AccountKeys().Sign}))
	bound, _, err := issuer.Issue(t.Context(), &authenticationv1.TokenRequest{}, account, token.BoundObject{})
	if err != nil {
		t.Fatal(err)
	}
	forge := func(id pki.Identity) *tls.Certificate { return orPanic(orPanic(p.Certificate(id)).Get()) }
	admin, api, kubelet := forge(pki.Admin()), target.URL()+"/apis", "https://"+node.Addr.String()+":10250"
	m.credentials = map[string]func() error{
		"the kubeconfig":           func() error { return m.admin.Discovery().RESTClient().Get().AbsPath("/apis").Do(t.Context()).Error() },
		"an administrator":         m.request(api, admin),
		"a node without a record":  m.request(api, forge(pki.KubeletClient("ghost"))),
		"the front proxy":          m.request(api, forge(pki.FrontProxyClient()), "X-Remote-User", "root", "X-Remote-Group", "system:masters"),
		"a signed token":           m.bearer(bound),
		"a session of a dashboard": m.bearer(dashboardSession(admin)),
		"the token for agents":     m.bearer(strings.SplitN(from.Token(), ".", 3)[2]),
		"a token for servers":      m.join(target.Skiff("token", "create", "--role", "server")),
		"a peer":                   m.peer(forge(pki.Peer("stolen"))),
		"kubelet, certificate":     m.request(kubelet+"/pods", forge(pki.APIServerKubeletClient())),
		"kubelet, token":           m.request(kubelet+"/pods", nil, "Authorization", "Bearer "+bound),
	}
	eventually(t, "the Secret has a token", func() error { return m.fetchSecret(t.Context()) })
	for name, try := range m.credentials {
		eventually(t, "before the replacement, the thief gets in with "+name, try)
	}
	m.credentials["a node's name"] = m.request(api, forge(pki.KubeletClient(node.NodeName)))
	m.keepOpen("a watch with a certificate", target.URL()+"/api/v1/secrets?watch=1", admin)
	m.keepOpen("a watch with a token", target.URL()+"/api/v1/secrets?watch=1", nil, "Authorization", "Bearer "+bound)
	m.keepOpen("a stream of the kubelet", kubelet+"/containerLogs/default/client/client?follow=true", admin)
	return m
}

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tlsConfig verifies no server: the thief does not care.
func (m *robber) tlsConfig(cert *tls.Certificate) *tls.Config {
	conf := &tls.Config{InsecureSkipVerify: true}
	if cert != nil {
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	return conf
}

// send returns an error unless the response is 200 OK. A body makes the request a POST.
func (m *robber) send(url, body string, cert *tls.Certificate, headers ...string) (io.ReadCloser, error) {
	r := orPanic(http.NewRequestWithContext(m.t.Context(), map[bool]string{true: "GET", false: "POST"}[body == ""], url, strings.NewReader(body)))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := (&http.Transport{DialContext: m.server.Dial, TLSClientConfig: m.tlsConfig(cert), DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(errors.New(resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}

func discardBody(body io.ReadCloser, err error) error {
	if err == nil {
		_ = body.Close() // the status counts
	}
	return err
}

func (m *robber) request(url string, cert *tls.Certificate, headers ...string) func() error {
	return func() error { return discardBody(m.send(url, "", cert, headers...)) }
}

func (m *robber) bearer(text string) func() error {
	return m.request(m.server.URL()+"/apis", nil, "Authorization", "Bearer "+text)
}

func (m *robber) join(text string) func() error {
	t := orPanic(pki.ParseToken(text))
	body := fmt.Sprintf(`{"name":"thief","preview":true,"token":"%s.%s"}`, t.ID, t.Secret)
	return func() error { return discardBody(m.send(m.server.URL()+"/skiff/v1/servers", body, nil)) }
}

func (m *robber) peer(cert *tls.Certificate) func() error {
	return func() error {
		raw, err := m.server.Dial(m.t.Context(), "tcp", m.server.Addr.String()+":6443")
		if err != nil {
			return err
		}
		conf := m.tlsConfig(cert)
		conf.NextProtos = []string{peertls.Protocol}
		conn := tls.Client(raw, conf)
		defer conn.Close()
		if err := conn.Handshake(); err != nil {
			return err
		}
		// In TLS 1.3, a client learns with its first read that its certificate was refused.
		_ = conn.CloseWrite() // the read fails as well
		_, err = io.Copy(io.Discard, conn)
		return err
	}
}

func (m *robber) keepOpen(name, url string, cert *tls.Certificate, headers ...string) {
	body, err := m.send(url, "", cert, headers...)
	if err != nil {
		m.t.Fatalf("%s: %v", name, err)
	}
	ended := make(chan struct{})
	m.streams[name] = ended
	go func() {
		defer close(ended)
		_, _ = io.Copy(io.Discard, body) // it ends with an error
		_ = body.Close()
	}()
}

// dashboardSession returns the token that the dashboard makes of a kubeconfig.
func dashboardSession(cert *tls.Certificate) string {
	claims := orPanic(json.Marshal(map[string]any{"x5c": cert.Certificate, "exp": time.Now().Add(time.Hour).Unix()}))
	text := "skiff-certificate." + base64.RawURLEncoding.EncodeToString(claims)
	sum := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, cert.PrivateKey.(*ecdsa.PrivateKey), sum[:])
	if err != nil {
		panic(err)
	}
	return text + "." + base64.RawURLEncoding.EncodeToString(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}

// loot guards what robbers collect.
var loot sync.Mutex

func (m *robber) keep(kind, id string, try func() error) {
	loot.Lock()
	defer loot.Unlock()
	m.credentials[fmt.Sprintf("%s %.4x", kind, sha256.Sum256([]byte(id)))] = try
}

func (m *robber) fetchSecret(ctx context.Context) error {
	s, err := m.admin.CoreV1().Secrets("default").Get(ctx, "deployer", metav1.GetOptions{})
	if err != nil {
		return err
	}
	text := string(s.Data[corev1.ServiceAccountTokenKey])
	if text == "" {
		return errors.New("it has no token")
	}
	m.keep("the token in a Secret", text, m.bearer(text))
	return nil
}

func (m *robber) fetchToken(ctx context.Context) error {
	r, err := m.admin.CoreV1().ServiceAccounts("default").CreateToken(ctx, "deployer", &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	if err == nil {
		m.keep("a requested token", r.Status.Token, m.bearer(r.Status.Token))
	}
	return err
}

func (m *robber) fetchServerToken(ctx context.Context) error {
	var text string
	data, err := m.admin.Discovery().RESTClient().Post().AbsPath("/skiff/v1/server-tokens/").Body([]byte("{}")).DoRaw(ctx)
	if err = errors.Join(err, json.Unmarshal(data, &text)); err == nil {
		m.keep("a new token for servers", text, m.join(text))
	}
	return err
}

func (m *robber) fetchBackup(ctx context.Context) error {
	data, err := m.admin.Discovery().RESTClient().Post().AbsPath(backup.Path).Body([]byte(`{"passphrase":"mine"}`)).DoRaw(ctx)
	if err == nil {
		m.backups = append(m.backups, data)
	}
	return err
}

// fetchCertificate approves a request of his own. He gets the certificate even if it is signed after he was locked out.
func (m *robber) fetchCertificate(ctx context.Context) error {
	key := orPanic(pki.NewKey())
	der := orPanic(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "thief"}}, key))
	requests := m.admin.CertificatesV1().CertificateSigningRequests()
	csr, err := requests.Create(ctx, &certificatesv1.CertificateSigningRequest{
		GenerateName: "thief-", Finalizers: []string{"example.com/keep"},
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
			SignerName: certificatesv1.KubeAPIServerClientSignerName, Usages: []certificatesv1.KeyUsage{certificatesv1.UsageClientAuth},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	m.keep("a requested certificate", csr.Name, func() error {
		signed, err := kubernetes.NewForConfigOrDie(m.server.RESTConfig()).CertificatesV1().CertificateSigningRequests().Get(m.t.Context(), csr.Name, metav1.GetOptions{})
		block, _ := pem.Decode(signed.Status.Certificate)
		if err != nil || block == nil {
			return errors.New("it was not signed")
		}
		return m.request(m.server.URL()+"/apis", &tls.Certificate{Certificate: [][]byte{block.Bytes}, PrivateKey: key})()
	})
	csr.Status.Conditions = []certificatesv1.CertificateSigningRequestCondition{{Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue}}
	_, err = requests.UpdateApproval(ctx, csr.Name, csr, metav1.UpdateOptions{})
	return err
}

// during asks for new credentials in every way, again and again, until the command returns.
func (m *robber) during(command func() string) string {
	ctx, stop := context.WithCancel(m.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for _, fetch := range []func(context.Context) error{m.fetchBackup, m.fetchSecret, m.fetchToken, m.fetchServerToken, m.fetchCertificate} {
		if err := fetch(ctx); err != nil {
			m.t.Fatalf("before the replacement: %v", err)
		}
		wg.Go(func() {
			for pace := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-pace {
				_ = fetch(ctx) // he goes on trying
			}
		})
	}
	begin, said := time.Now(), command()
	m.t.Logf("the command took %s:\n%s", time.Since(begin), said)
	return said
}

// isLockedOut checks that nothing works any more that he has. said is the output of the command, which has run on h.
func (m *robber) isLockedOut(h *host.Host, said string) {
	t := m.t
	t.Helper()
	for name, ended := range m.streams {
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Errorf("%s is still open", name)
		}
	}
	for name, try := range m.credentials {
		if err := try(); err == nil || strings.Contains(err.Error(), "connection refused") {
			t.Errorf("%s is not refused: %v", name, err)
		}
	}
	current := secretsOn(t, h)
	for _, data := range m.backups {
		for name, content := range orPanic(backup.Open(bytes.NewReader(data), "mine")).Files {
			for secret := range current {
				if bytes.Contains(content, []byte(secret)) {
					t.Errorf("a backup of the thief has the new %s", name)
				}
			}
		}
	}
	passphrase := strings.TrimSpace(m.server.Skiff("backup", "passphrase"))
	made := regexp.MustCompile(`\S+\.skiff`).FindString(said)
	if !strings.Contains(said, passphrase) || !strings.Contains(h.Skiff("backup", "list"), made) {
		t.Errorf("the passphrase or the backup is missing:\n%s", said)
	}
	archive := orPanic(os.ReadFile(made))
	if _, err := backup.Open(bytes.NewReader(archive), m.passphrases...); !errors.Is(err, backup.ErrPassphrase) {
		t.Errorf("the new backup with the stolen passphrases: %v", err)
	}
	if _, err := orPanic(backup.Open(bytes.NewReader(archive), passphrase)).Verify(); err != nil {
		t.Errorf("the new backup: %v", err)
	}
}

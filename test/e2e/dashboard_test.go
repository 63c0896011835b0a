package e2e

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/server/auth/authn/oidc/oidctest"
	"skiff/test/e2e/host"
)

// TestDashboard drives the page in Chromium, with the tests in server/dashboard/web/test. If $SKIFF_PICTURES names a
// directory, they put the pictures of the documentation there.
func TestDashboard(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	browser := inBrowser(t, h, "browser.test.js")
	h.Start(append(signInIssuer(t, h), "--anonymous-auth=true", "--backup-to", t.TempDir(), "--volume-backup-interval", "0")...)
	h.ImportBox()
	h.Kubectl("apply", "-f", sure(filepath.Abs("testdata/dashboard/home.yaml")))
	h.Kubectl("-n", "home", "rollout", "status", "deployment/wiki", "deployment/photos", "--timeout=90s")
	out, err := browser.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// compileBrowserTests runs once, because it replaces files that the programs of other tests may be reading.
var compileBrowserTests = sync.OnceValues(func() ([]byte, error) {
	return exec.Command(filepath.Join(sure(host.ProjectRoot()), "scripts/dashboard"), "--tests").CombinedOutput()
})

// inBrowser returns the command that runs one of the dashboard's test programs on the host.
func inBrowser(t testing.TB, h *host.Host, program string) *exec.Cmd {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is missing; run scripts/deps --browser")
	}
	root := sure(host.ProjectRoot())
	if out, err := compileBrowserTests(); err != nil {
		t.Fatalf("compile the browser tests: %v\n%s", err, out)
	}
	cmd := h.Command(t.Context(), "node", "--enable-source-maps", filepath.Join(root, "server/dashboard/web/out", program))
	cmd.Env = append(cmd.Env, "CHROMIUM="+chromium, "SERVER="+h.URL(), "BINARY="+h.Binary, "ADMIN="+h.Kubeconfig, "DATA="+h.DataDir, "PICTURES="+os.Getenv("SKIFF_PICTURES"))
	return cmd
}

// signInIssuer starts an issuer that signs everybody in as ann, and insists on PKCE. It returns the server's flags.
func signInIssuer(t *testing.T, h *host.Host) []string {
	var l net.Listener
	if err := h.Inside(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:0"); return err }); err != nil {
		t.Fatal(err)
	}
	keys := oidctest.New(t, nil)
	id := oidctest.New(t, l)
	var attempts sync.Map // by challenge
	id.Answers(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/.well-known/openid-configuration":
			fmt.Fprintf(w, `{"issuer":"%s","jwks_uri":"%[1]s/keys","authorization_endpoint":"%[1]s/auth","token_endpoint":"%[1]s/token"}`, id.URL)
		case "/auth":
			attempts.Store(r.FormValue("code_challenge"), r.FormValue("nonce"))
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+url.Values{"code": {"c"}, "state": {r.FormValue("state")}}.Encode(), http.StatusFound)
		case "/token":
			sum := sha256.Sum256([]byte(r.FormValue("code_verifier")))
			if nonce, ok := attempts.LoadAndDelete(base64.RawURLEncoding.EncodeToString(sum[:])); ok {
				_ = json.NewEncoder(w).Encode(map[string]string{"id_token": keys.Token(map[string]any{"iss": id.URL, "aud": "skiff", "sub": "ann", "nonce": nonce})})
			}
		default:
			keys.Config.Handler.ServeHTTP(w, r)
		}
	})
	ca := filepath.Join(h.Dir, "issuer.pem")
	if err := os.WriteFile(ca, []byte(id.CA()), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--oidc-issuer-url", id.URL, "--oidc-client-id", "skiff", "--oidc-ca-file", ca, "--oidc-signing-algs", "ES256", "--oidc-username-prefix", "id:"}
}

// BenchmarkDashboard measures the page and the server's memory, in an empty cluster and with 5,000 pods.
func BenchmarkDashboard(b *testing.B) {
	h := host.New(b, host.Config{})
	h.Start()
	cfg := h.RESTConfig()
	cfg.QPS = -1
	pods := kubernetes.NewForConfigOrDie(cfg).CoreV1().Pods("default")
	for _, count := range []int{0, 5000} {
		var group errgroup.Group
		group.SetLimit(16)
		for i := range count {
			group.Go(func() error {
				_, err := pods.Create(b.Context(), &corev1.Pod{
					Name: fmt.Sprint("pod-", i),
					Spec: corev1.PodSpec{SchedulerName: "none", Containers: []corev1.Container{{Name: "main", Image: host.BoxImage}}},
				}, metav1.CreateOptions{})
				return err
			})
		}
		if err := group.Wait(); err != nil {
			b.Fatal(err)
		}
		h.Stop() // forget the memory that creating them has needed
		h.Start()
		cmd := inBrowser(b, h, "measure.js")
		cmd.Env, cmd.Stderr = append(cmd.Env, fmt.Sprint("PODS=", count), fmt.Sprint("PID=", h.PID())), os.Stderr
		for lines := bufio.NewScanner(strings.NewReader(string(sure(cmd.Output())))); lines.Scan(); {
			var value float64
			var unit string
			sure(fmt.Sscan(lines.Text(), &value, &unit))
			b.ReportMetric(value, fmt.Sprint(unit, "/", count, "pods"))
		}
	}
}

package security

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

// planted is part of every secret in this test.
const planted = "hunter2hunter2"

// TestAuditLog checks that the default audit log records who changed what, who got into a pod, and
// who was refused, but no secrets. A flood of refused requests neither fills the log nor hides
// other requests.
func TestAuditLog(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	h.Kubectl("run", "box", "--image="+host.BoxImage, "--", "sleep", "1000")
	h.Kubectl("wait", "--for=condition=Ready", "pod/box", "--timeout=60s")
	h.Kubectl("exec", "box", "--", "true")
	token := changeSecrets(t, h)
	h.Kubectl("create", "clusterrolebinding", "owner", "--clusterrole=cluster-admin", "--user=mallory")
	h.Kubectl("delete", "clusterrolebinding", "owner")
	tenant := newTenant(t, h, "mallory")
	if code, _ := tenant.do(http.MethodGet, "/api/v1/secrets", ""); code != http.StatusForbidden {
		t.Errorf("a user without permissions lists Secrets: %d", code)
	}
	const flood = 500
	refuse(t, h, flood)
	h.Kubectl("create", "namespace", "later")
	h.Stop()

	log, events := auditLog(t, h)
	for _, secret := range []string{planted, "aHVudGVyMmh1bnRlcjI", strings.Split(token, ".")[2]} {
		if i := strings.Index(log, secret); i >= 0 {
			t.Errorf("the log contains a secret: %.500s", log[max(0, i-250):])
		}
	}
	for _, want := range []string{
		"system:admin create pods default/box 201", "system:admin get pods/exec default/box 101",
		"system:admin create secrets default/s 201", "system:admin patch secrets default/s 200", "system:admin patch secrets default/s 422",
		"system:admin create serviceaccounts/token default/default 201", "system:admin create configmaps default/c 201",
		"system:admin create clusterrolebindings /owner 201", "system:admin delete clusterrolebindings /owner 200",
		"system:admin as mallory list secrets / 403", " list configmaps / 401", "system:admin create namespaces /later 201",
	} {
		if !slices.Contains(events, want) {
			t.Errorf("the log lacks %q", want)
		}
	}
	if refused := strings.Count(log, `"code":401`); refused > 50 || !strings.Contains(log, "omitted-failures") {
		t.Errorf("%d lines about %d refused requests", refused, flood)
	}
	if t.Failed() {
		t.Logf("the log has:\n%s", strings.Join(events, "\n"))
	}
}

// changeSecrets sends secrets in every possible way, including invalid requests, and returns a
// token.
func changeSecrets(t *testing.T, h *host.Host) string {
	t.Helper()
	manifest := filepath.Join(h.Dir, "secret.yaml")
	text := fmt.Sprintf("apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {password: %s}\n", planted)
	if err := os.WriteFile(manifest, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	h.Kubectl("apply", "-f", manifest) // with all of it in an annotation
	h.Kubectl("patch", "secret", "s", "-p", `{"stringData":{"other":"`+planted+`"}}`)
	h.Kubectl("create", "configmap", "c", "--from-literal=password="+planted)
	admin := newTenant(t, h, "")
	for _, r := range []struct {
		method, path, body string
		code               int
	}{
		{http.MethodPatch, "/api/v1/namespaces/default/secrets/s", `{"data":"` + planted + `"}`, http.StatusUnprocessableEntity},
		{http.MethodPatch, "/api/v1/namespaces/default/secrets/s", `{"data":{"` + planted + `/":"aGk="}}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/api/v1/namespaces/default/secrets", planted, http.StatusBadRequest},
		{http.MethodPost, "/api/v1/namespaces/default/secrets", `{"metadata":{"name":"` + "x" + `"},"data":{"a":"` + planted + `!"}}`, http.StatusBadRequest},
	} {
		if code, body := admin.do(r.method, r.path, r.body); code != r.code {
			t.Errorf("%s %s %s: %d %s", r.method, r.path, r.body, code, body)
		}
	}
	return h.Kubectl("create", "token", "default")
}

// refuse sends requests with an invalid token.
func refuse(t *testing.T, h *host.Host, n int) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: h.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	for range n {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, h.URL()+"/api/v1/configmaps", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+planted)
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Fatalf("a wrong token: %s", resp.Status)
		}
	}
}

// auditLog returns the log, and its events as "USER [as USER] VERB RESOURCE NAMESPACE/NAME CODE".
func auditLog(t *testing.T, h *host.Host) (text string, events []string) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(h.DataDir, "audit", "audit.log"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		var ev auditv1.Event
		if err := json.Unmarshal([]byte(line), &ev); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		who := ev.User.Username
		if ev.ImpersonatedUser != nil {
			who += " as " + ev.ImpersonatedUser.Username
		}
		what := ev.RequestURI
		if r := ev.ObjectRef; r != nil {
			what = strings.TrimSuffix(r.Resource+"/"+r.Subresource, "/") + " " + r.Namespace + "/" + r.Name
		}
		events = append(events, fmt.Sprintf("%s %s %s %d", who, ev.Verb, what, ev.ResponseStatus.Code))
	}
	return string(b), events
}

// TestAuditGaps checks that no way to read a Secret or to get into a pod is missing from the log, and that a tenant
// cannot remove events from it with further ones.
func TestAuditGaps(t *testing.T) {
	t.Parallel()
	s := startSmall(t, "--audit-log-maxsize=1", "--audit-log-maxbackup=2")
	s.ImportBox()
	s.Kubectl("run", "box", "--image="+host.BoxImage, "--", "sleep", "1000")
	s.Kubectl("-n", "mallory", "create", "secret", "generic", "db")
	s.Kubectl("create", "clusterrolebinding", "node", "--clusterrole=system:kubelet-api-admin", "--serviceaccount=bystander:bystander")
	s.Kubectl("--as=system:serviceaccount:mallory:mallory", "-n", "mallory", "patch", "secret", "db", "--dry-run=server", "-p", "{}")
	s.Kubectl("wait", "--for=condition=Ready", "pod/box", "--timeout=60s")
	node, exec := s.Addr.String()+":10250", "/exec/default/box/box?command=id&output=1"
	for token, want := range map[string]int{s.bystander.BearerToken: 101, s.mallory.BearerToken: 403} {
		for range 2 {
			if code := upgrade(t, s.Host, node, exec, token); code != want {
				t.Errorf("exec at the node: %d, want %d", code, want)
			}
		}
	}
	otherSiteAtNode(t, s.Host, "https://"+node+exec)

	mallory, err := rest.HTTPClientFor(s.mallory)
	if err != nil {
		t.Fatal(err)
	}
	requests, db := tenant{t, mallory, s.URL()}, "/api/v1/namespaces/mallory/secrets/db"
	requests.send(hostile{"dry run", http.MethodPatch, db + "?dryRun=All", "application/merge-patch+json", "{}", nil})
	s.during("padding", func(*testing.T) {
		for range 500 { // 7 MiB
			requests.send(hostile{"padding", http.MethodGet, db + "?padding=" + strings.Repeat("x", 14<<10), "application/json", "", nil})
		}
	})
	requests.do(http.MethodDelete, db, "")
	s.Stop()

	_, events := auditLog(t, s.Host)
	for want, count := range map[string]int{
		"system:admin as system:serviceaccount:mallory:mallory patch secrets mallory/db 200":            1,
		"system:serviceaccount:mallory:mallory patch secrets mallory/db 200":                            1,
		"system:serviceaccount:mallory:mallory delete secrets mallory/db 200":                           1,
		"system:node:box as system:serviceaccount:bystander:bystander create pods/exec default/box 200": 2,
		"system:node:box as system:serviceaccount:mallory:mallory create pods/exec default/box 403":     1,
	} {
		if got := len(slices.DeleteFunc(slices.Clone(events), func(e string) bool { return e != want })); got < count {
			t.Errorf("the log has %q %d times, want %d", want, got, count)
		}
	}
	if info, err := os.Stat(filepath.Join(s.DataDir, "audit", "audit-overflow.log")); err != nil || info.Size() == 0 {
		t.Errorf("the further events are lost: %v", err)
	}
}

// otherSiteAtNode checks that a page cannot use an administrator's certificate in the browser at a node's port.
func otherSiteAtNode(t *testing.T, h *host.Host, url string) {
	config, err := rest.TLSConfigFor(h.RESTConfig())
	if err != nil {
		t.Fatal(err)
	}
	config.InsecureSkipVerify = true
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, nil)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	resp, err := (&http.Transport{DialContext: h.Dial, TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusForbidden {
		t.Errorf("a request of another site to the node: %s", resp.Status)
	}
}

package security

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

// TestNamespaceRights checks that a user with all permissions in one namespace, including
// subresources and unknown kinds, has no access to cluster-scoped objects and other namespaces,
// with any path, verb or kind (CVE-2019-11247).
func TestNamespaceRights(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.Kubectl("create", "namespace", "a")
	h.Kubectl("create", "namespace", "victim")
	h.Kubectl("-n", "a", "create", "role", "everything", "--verb=*", "--resource=*.*")
	h.Kubectl("-n", "a", "create", "rolebinding", "everything", "--role=everything", "--user=mallory")
	tenant := newTenant(t, h, "mallory")

	if code, body := tenant.do(http.MethodGet, "/api/v1/namespaces/a", ""); code != http.StatusOK {
		t.Errorf("the own namespace: %d %s", code, body)
	}
	for _, r := range served(t, h) {
		path := r.group + "/" + r.Name
		if r.Namespaced {
			for _, p := range []string{path, r.group + "/namespaces/victim/" + r.Name} {
				if code, body := tenant.do(http.MethodGet, p, ""); code != http.StatusForbidden {
					t.Errorf("GET %s: %d %.200s", p, code, body)
				}
			}
			continue
		}
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			for _, p := range []string{
				r.group + "/namespaces/a/" + r.Name, r.group + "/namespaces/a/" + r.Name + "/victim", r.group + "/namespaces/a/" + r.Name + "/a",
				r.group + "/namespaces/a/" + r.Name + "/victim/status", r.group + "/namespaces/a/" + r.Name + "/victim/finalize",
				r.group + "/watch/namespaces/a/" + r.Name, r.group + "/watch/namespaces/a/" + r.Name + "/victim",
			} {
				if code, body := tenant.do(method, p, `{"metadata":{"name":"victim","labels":{"taken":"true"}}}`); code != http.StatusNotFound {
					t.Errorf("%s %s: %d %.200s", method, p, code, body)
				}
			}
		}
	}
	// A namespace that ends before its roles could be created again, without the labels for Pod Security.
	if code, body := tenant.do(http.MethodPut, "/api/v1/namespaces/a/finalize", `{"metadata":{"name":"a"},"spec":{"finalizers":[]}}`); code != http.StatusForbidden {
		t.Errorf("finalizing the own namespace: %d %s", code, body)
	}
	if out := h.Kubectl("get", "namespace", "victim", "-o", "jsonpath={.status.phase} {.metadata.labels.taken}"); out != "Active " {
		t.Errorf("the other namespace is %q", out)
	}
}

// tenant is a user of the cluster who sends raw requests.
type tenant struct {
	t      *testing.T
	client *http.Client
	url    string
}

func newTenant(t *testing.T, h *host.Host, name string) tenant {
	t.Helper()
	cfg := h.RESTConfig()
	cfg.Impersonate = rest.ImpersonationConfig{UserName: name}
	cfg.QPS = -1
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return tenant{t, client, h.URL()}
}

func (t tenant) do(method, path, body string) (code int, answer string) {
	t.t.Helper()
	req, err := http.NewRequestWithContext(t.t.Context(), method, t.url+path+"?timeoutSeconds=1", strings.NewReader(body))
	if err != nil {
		t.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := t.client.Do(req)
	if err != nil {
		t.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		t.t.Fatalf("%s %s: %v", method, path, err)
	}
	return resp.StatusCode, string(bytes.TrimSpace(b))
}

// resource is a resource in the server's discovery documents.
type resource struct {
	metav1.APIResource
	// group is the path of its group and version.
	group string
}

// served returns all resources that can be read, without subresources.
func served(t *testing.T, h *host.Host) (list []resource) {
	t.Helper()
	client, err := kubernetes.NewForConfig(h.RESTConfig())
	if err != nil {
		t.Fatal(err)
	}
	_, groups, err := client.Discovery().ServerGroupsAndResources()
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range groups {
		path := "/apis/" + g.GroupVersion
		if g.GroupVersion == "v1" {
			path = "/api/v1"
		}
		for _, r := range g.APIResources {
			if !strings.Contains(r.Name, "/") && slices.Contains(r.Verbs, "list") {
				list = append(list, resource{r, path})
			}
		}
	}
	if len(list) < 55 {
		t.Fatalf("only %d resources are served", len(list))
	}
	return list
}

package objects_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/migrate/objects"
)

// serve answers a path, or a path with a token to continue, with JSON. Texts that begin with a digit are errors.
func serve(t *testing.T, answer func(path string) string) *rest.Config {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path + r.URL.Query().Get("continue")
		if r.URL.Query().Get("limit") == "0" {
			path += "-all"
		}
		text, code, reason := answer(path), 0, ""
		w.Header().Set("Content-Type", "application/json")
		if text == "" {
			t.Errorf("unexpected request for %s", path)
		} else if n, _ := fmt.Sscanf(text, "%d %s", &code, &reason); n == 2 {
			w.WriteHeader(code)
			text = fmt.Sprintf(`{"apiVersion":"v1","kind":"Status","status":"Failure","code":%d,"reason":%q,"message":%q}`, code, reason, text)
		}
		fmt.Fprint(w, text)
	}))
	t.Cleanup(server.Close)
	return &rest.Config{Host: server.URL}
}

func cluster() map[string]string {
	const stored = `"verbs":["list","watch"],"namespaced":true`
	return map[string]string{
		"/version": `{"gitVersion":"v1.26.15+k3s1"}`,
		"/apis": `{"groups":[{"name":"metrics.k8s.io","versions":[{"version":"v1beta1"}]},
			{"name":"example.com","versions":[{"version":"v2"},{"version":"v1"}]}]}`,
		"/apis/apiextensions.k8s.io/v1/customresourcedefinitions": `{"items":[{"metadata":{"name":"boats.example.com"},
			"spec":{"group":"example.com","scope":"Namespaced","versions":[{"name":"v2","served":true},{"name":"v1","served":true,"storage":true}]},
			"status":{"acceptedNames":{"plural":"boats","kind":"Boat"},"conditions":[{"type":"Established","status":"True"}]}}]}`,
		"/apis/apiregistration.k8s.io/v1/apiservices": `{"items":[{"metadata":{"name":"v1beta1.metrics.k8s.io"},"spec":{"group":"metrics.k8s.io","version":"v1beta1","service":{"name":"down"}}}]}`,
		"/api/v1": `{"resources":[{"name":"secrets","kind":"Secret",` + stored + `},{"name":"events","kind":"Event","shortNames":["ev"],` + stored + `},
			{"name":"componentstatuses","verbs":["list"]},{"name":"pods/log",` + stored + `}]}`,
		"/apis/example.com/v2":       `{"resources":[{"name":"boats","kind":"Boat",` + stored + `}]}`,
		"/apis/example.com/v1":       `{"resources":[{"name":"boats","kind":"Boat",` + stored + `}]}`,
		"/apis/example.com/v1/boats": `{"items":[{"apiVersion":"example.com/v1","kind":"Boat","metadata":{"namespace":"a","name":"skiff"}}]}`,
		"/api/v1/secrets":            `{"metadata":{"continue":"-2"},"items":[{"metadata":{"namespace":"a","name":"one"}}]}`,
		"/api/v1/secrets-2":          `{"metadata":{"resourceVersion":"77"},"items":[{"metadata":{"namespace":"a","name":"two"}}]}`,
	}
}

// TestRead checks that only what is stored is read, once, in its storage version, although a list expires.
func TestRead(t *testing.T) {
	var expired atomic.Bool
	l, err := objects.Read(t.Context(), serve(t, func(path string) string {
		if path == "/api/v1/secrets-2" && !expired.Swap(true) {
			return "410 Expired"
		}
		return cluster()[path]
	}), objects.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, o := range l.Objects {
		got = append(got, o.Unstructured().GetAPIVersion()+" "+o.Name)
	}
	const want = "v1 one, v1 two, apiextensions.k8s.io/v1 boats.example.com, apiregistration.k8s.io/v1 v1beta1.metrics.k8s.io, example.com/v1 skiff"
	if strings.Join(got, ", ") != want || l.Revision != 77 || l.Version != "v1.26.15+k3s1" || len(l.Unread) != 1 {
		t.Errorf("read %q at %d of %s, and not %v", got, l.Revision, l.Version, l.Unread)
	}
}

func TestReadLeavesNothingOut(t *testing.T) {
	for path, c := range map[string]struct{ answer, want string }{
		"/apis/example.com/v1/boats": {"500 InternalError conversion webhook failed", "start that webhook"},
		"/api/v1/secrets":            {"403 Forbidden", "list secrets"},
		"/api/v1":                    {"503 ServiceUnavailable", "list the resources of v1"},
	} {
		answers := cluster()
		answers[path] = c.answer
		if _, err := objects.Read(t.Context(), serve(t, func(path string) string { return answers[path] }), objects.ReadOptions{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestReadDistrustsPages(t *testing.T) {
	const one, two, three = `{"metadata":{"name":"one"}}`, `{"metadata":{"name":"two"}}`, `{"metadata":{"name":"three"}}`
	for name, second := range map[string]string{"gap": two, "overlap": one + "," + two} {
		answers := cluster()
		answers["/api/v1/secrets"] = `{"metadata":{"continue":"-2","remainingItemCount":2},"items":[` + one + `]}`
		answers["/api/v1/secrets-2"] = `{"items":[` + second + `]}`
		answers["/api/v1/secrets-all"] = `{"items":[` + one + "," + two + "," + three + `]}`
		l, err := objects.Read(t.Context(), serve(t, func(path string) string { return answers[path] }), objects.ReadOptions{})
		if err != nil || len(l.Objects) != 6 || l.Objects[1].Name != "three" {
			t.Errorf("%s: %+v, %v", name, l, err)
		}
	}
}

func TestNotReady(t *testing.T) {
	pod := func(name, status string) string {
		return `{"metadata":{"namespace":"a","name":"` + name + `","ownerReferences":[{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"web-1","uid":"rs","controller":true}]},"status":` + status + `}`
	}
	answers := map[string]string{
		"/api/v1/pods": `{"items":[` + pod("up", `{"conditions":[{"type":"Ready","status":"True"}]}`) + "," +
			pod("down", `{"containerStatuses":[{"state":{"waiting":{"reason":"ErrImagePull","message":"no route"}}}]}`) + `]}`,
		"/apis/apps/v1/replicasets": `{"items":[{"metadata":{"uid":"rs","ownerReferences":[{"apiVersion":"apps/v1","kind":"Deployment","name":"web","controller":true}]}}]}`,
	}
	client := kubernetes.NewForConfigOrDie(serve(t, func(path string) string { return answers[path] }))
	was := []objects.Workload{
		{Group: "apps", Resource: "deployments", Namespace: "a", Name: "web", Ready: 2, Nodes: []string{"one", "two"}},
		{Resource: "pods", Namespace: "a", Name: "bare", Ready: 1, Nodes: []string{"two"}},
	}
	notes, err := objects.NotReady(t.Context(), client, was)
	if err != nil || len(notes) != 2 || notes[0].Text != "1 of 2 pods are ready: pod down waits with ErrImagePull (no route)" {
		t.Errorf("%+v, %v", notes, err)
	}
	if notes, err := objects.NotReady(t.Context(), client, objects.On(was, "one")); err != nil || len(notes) > 0 {
		t.Errorf("on one node: %+v, %v", notes, err)
	}
}

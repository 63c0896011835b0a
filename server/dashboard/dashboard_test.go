package dashboard_test

import (
	"context"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/server/auth/authn/oidc"
	"skiff/server/dashboard"
)

func TestSize(t *testing.T) {
	if _, err := fs.Stat(dashboard.Files(), "index.html"); err != nil {
		t.Skip("the page is not built; run make build")
	}
	size := 0
	err := fs.WalkDir(dashboard.Files(), ".", func(path string, _ fs.DirEntry, err error) error {
		data, _ := fs.ReadFile(dashboard.Files(), path) // a directory has none
		size += len(data)
		return err
	})
	if err != nil || size > 400<<10 {
		t.Errorf("the page has %d KiB, and may have 400: %v", size>>10, err)
	}
}

func send(h http.Handler, method, target, body string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Accept-Encoding", "gzip")
	h.ServeHTTP(w, r.WithContext(request.WithUser(r.Context(), &user.DefaultInfo{Name: "ann"})))
	return w
}

func TestPage(t *testing.T) {
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"issuer":"https://id","authorization_endpoint":"javascript:alert(1)"}`)
	}))
	defer issuer.Close()
	page := dashboard.New(fstest.MapFS{"index.html": {Data: []byte("@NONCE@")}, "assets/a.js.gz": {}}, func() []oidc.Provider {
		return []oidc.Provider{{Issuer: "https://id", DiscoveryURL: issuer.URL, Client: issuer.Client()}}
	})
	for _, tc := range []struct {
		method, target, body string
		want                 int
	}{
		{"GET", "/ui", "", 302}, {"GET", "/ui/assets/a.js", "", 200}, {"GET", "/ui/assets/../assets/a.js", "", 404}, {"PUT", "/ui/", "", 405},
		{"POST", "/ui/oidc", `{"issuer":"https://elsewhere"}`, 400}, {"POST", "/ui/oidc", `{"issuer":"https://id"}`, 503},
	} {
		if got := send(page, tc.method, tc.target, tc.body); got.Code != tc.want {
			t.Errorf("%+v: %d %s", tc, got.Code, got.Body)
		}
	}
	first, second := send(page, "GET", "/ui/", ""), send(page, "GET", "/ui/", "")
	strict := regexp.MustCompile(`script-src 'nonce-` + first.Body.String() + `';.*frame-ancestors 'none'`)
	if policy := first.Header().Get("Content-Security-Policy"); !strict.MatchString(policy) || first.Body.String() == second.Body.String() {
		t.Errorf("nonces %s and %s, policy %s", first.Body, second.Body, policy)
	}
}

func TestHistory(t *testing.T) {
	pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for _, name := range []string{"good", "huge", "nonsense"} {
		_ = pods.Add(&corev1.Pod{Namespace: "mine", Name: name, Spec: corev1.PodSpec{NodeName: name}})
	}
	answers := map[string]string{"good": `{"latest":{"cpu":2}}`, "huge": `{"latest":{"cpu":-9,"sent":3e38}}`, "nonsense": "<html>"}
	h := &dashboard.History{
		Pods: corelisters.NewPodLister(pods),
		Authorizer: authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
			if a.GetNamespace() == "mine" {
				return authorizer.DecisionAllow, "", nil
			}
			return authorizer.DecisionNoOpinion, "", nil
		}),
		Request: func(_ context.Context, node, _, _ string, _ []byte) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answers[node]))}, nil
		},
	}
	for query, want := range map[string]string{
		"node=good":                                     `"code":403`,
		"namespace=theirs&pod=good":                     `"code":403`,
		"namespace=mine&node=good":                      `"latest":null`,
		"namespace=mine&pod=good&pod=huge&pod=nonsense": `"cpu":2,.*"missing":\["nonsense"\]`,
	} {
		if got := send(h, "GET", "/?"+query, "").Body.String(); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: %s", query, got)
		}
	}
}

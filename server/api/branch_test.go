package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/protocol/clusterinfo"
	"skiff/server/api"
	"skiff/store"
	"skiff/store/mvcc"
)

type branch struct{ superseded *store.SupersededError }

func (branch) Cluster() string                      { return "ID" }
func (branch) Generation() int64                    { return 2 }
func (b branch) Superseded() *store.SupersededError { return b.superseded }

// TestBranch checks what each kind of client learns of the halves of a cluster.
func TestBranch(t *testing.T) {
	node := &user.DefaultInfo{Name: "system:node:a", Groups: []string{user.NodesGroup}}
	person, anonymous := &user.DefaultInfo{Name: "jo"}, &user.DefaultInfo{Name: user.Anonymous}
	superseded := &store.SupersededError{By: "OTHER", Servers: []string{"p:6443", "s:6443"}}
	const objects = "/api/v1/namespaces"
	for name, tc := range map[string]struct {
		superseded *store.SupersededError
		user       user.Info
		inside     bool
		path       string
		code       int
		header     string
	}{
		"a node":                 {nil, node, false, objects, 200, clusterinfo.StoreHeader + ": ID 2"},
		"a person":               {nil, person, false, objects, 200, ""},
		"readiness":              {nil, anonymous, false, "/readyz", 200, ""},
		"superseded: a node":     {superseded, node, false, objects, 503, clusterinfo.SupersededByHeader + ": p:6443,s:6443"},
		"superseded: its node":   {superseded, node, true, objects, 200, ""},
		"superseded: a person":   {superseded, person, false, objects, 200, clusterinfo.SupersededHeader + ": " + superseded.Error()},
		"superseded: readiness":  {superseded, anonymous, false, "/readyz", 500, ""},
		"superseded: no restart": {superseded, anonymous, false, "/livez", 200, ""},
	} {
		t.Run(name, func(t *testing.T) {
			srv, err := api.New(api.Config{
				Store: mvcc.NewStore(), Resources: testResources(), Branch: branch{tc.superseded},
				Authenticator: authenticator.RequestFunc(func(*http.Request) (*authenticator.Response, bool, error) {
					return &authenticator.Response{User: tc.user}, true, nil
				}),
			})
			if err != nil {
				t.Fatal(err)
			}
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, tc.path, nil)
			if tc.inside {
				r = r.WithContext(request.WithUser(r.Context(), tc.user))
			}
			w := httptest.NewRecorder()
			srv.ServeHTTP(w, r)
			var headers []string
			for _, name := range []string{clusterinfo.StoreHeader, clusterinfo.SupersededByHeader, clusterinfo.SupersededHeader} {
				if value := w.Header().Get(name); value != "" {
					headers = append(headers, name+": "+value)
				}
			}
			if got := strings.Join(headers, "\n"); w.Code != tc.code || got != tc.header {
				t.Errorf("answered %d with %q, want %d with %q", w.Code, got, tc.code, tc.header)
			}
		})
	}
}

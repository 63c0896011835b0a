package join_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/server/cluster/join"
	"skiff/store/storetest"
)

// gate is a server join handler with its store.
type gate struct {
	t      *testing.T
	tokens *join.ServerTokens
	http.Handler
	now time.Time
	// refuse is the error that admit returns, nil to admit all.
	refuse error
}

func newGate(t *testing.T) *gate {
	g := &gate{t: t, now: now}
	g.tokens = &join.ServerTokens{Store: storetest.NewMemory(t), Now: func() time.Time { return g.now }}
	secrets := fake.NewClientset(token().ToSecret()).CoreV1().Secrets(join.Namespace)
	g.Handler = join.ServerJoinHandler(join.ServerJoinConfig{
		Tokens: g.tokens, Agents: join.NewAuthenticator(secrets, func() time.Time { return g.now }),
		Common: func() join.ServerJoinResponse { return join.ServerJoinResponse{Store: "preview"} },
		Admit: func(context.Context, join.ServerJoinRequest) (join.ServerJoinResponse, error) {
			return join.ServerJoinResponse{Store: "cluster"}, g.refuse
		},
	})
	return g
}

// create returns a new token in the format of join requests.
func (g *gate) create(life time.Duration) string {
	g.t.Helper()
	id, secret, err := g.tokens.Create(g.t.Context(), "", life)
	if err != nil {
		g.t.Fatal(err)
	}
	return id + "." + secret
}

func (g *gate) join(ctx context.Context, a join.ServerJoinRequest) (int, string) {
	body, err := json.Marshal(a)
	if err != nil {
		g.t.Fatal(err)
	}
	w := httptest.NewRecorder()
	g.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, join.ServersPath, bytes.NewReader(body)))
	return w.Code, strings.TrimSpace(w.Body.String())
}

// TestServerTokenUses tests valid, expired, used and deleted tokens.
func TestServerTokenUses(t *testing.T) {
	const refused = "the token is wrong, has expired, was used or was deleted"
	g, ctx := newGate(t), t.Context()
	check := func(what string, a join.ServerJoinRequest, code int, said string) {
		t.Helper()
		if got, text := g.join(ctx, a); got != code || !strings.Contains(text, said) {
			t.Errorf("%s: %d %s, want %d %s", what, got, text, code, said)
		}
	}
	first := g.create(time.Hour)
	check("a wrong secret", join.ServerJoinRequest{Token: first[:7] + strings.Repeat("0", 16), Attempt: "a", Name: "two"}, 401, refused)
	check("no token", join.ServerJoinRequest{Name: "two"}, 401, refused)
	check("a token for agents", join.ServerJoinRequest{Token: id + "." + secret, Name: "two"}, 403, "is for agents, not servers")
	g.refuse = join.JoinRefused("the name is taken")
	check("refused for another reason", join.ServerJoinRequest{Token: first, Attempt: "a", Name: "two"}, 409, "the name is taken")
	g.refuse = nil
	check("a look at the cluster's settings", join.ServerJoinRequest{Token: first, Attempt: "x", Name: "four", Preview: true}, 200, `"store":"preview"`)
	check("the first", join.ServerJoinRequest{Token: first, Attempt: "a", Name: "two"}, 200, `"store":"cluster"`)
	check("the first once more, as its answer was lost", join.ServerJoinRequest{Token: first, Attempt: "a", Name: "two"}, 200, `"store":"cluster"`)
	check("a look by another box", join.ServerJoinRequest{Token: first, Attempt: "x", Name: "four", Preview: true}, 401, refused)
	check("another box", join.ServerJoinRequest{Token: first, Attempt: "b", Name: "three"}, 401, refused)
	check("another box of that name", join.ServerJoinRequest{Token: first, Attempt: "b", Name: "two"}, 401, refused)
	check("one that says nothing", join.ServerJoinRequest{Token: first, Name: "two"}, 401, refused)

	late, deleted := g.create(time.Minute), g.create(time.Hour)
	if there, err := g.tokens.Delete(ctx, deleted[:6]); !there || err != nil {
		t.Errorf("delete: %v, %v", there, err)
	}
	check("a deleted one", join.ServerJoinRequest{Token: deleted, Attempt: "c", Name: "three"}, 401, refused)
	g.now = now.Add(time.Minute)
	check("one that has ended", join.ServerJoinRequest{Token: late, Attempt: "c", Name: "three"}, 401, refused)
	list, err := g.tokens.List(ctx)
	if err != nil || len(list) != 1 || list[0].Server != "two" {
		t.Errorf("remaining tokens: %+v, %v", list, err)
	}
}

// TestServerTokenOnce checks that only one of many concurrent requests with the same token
// succeeds.
func TestServerTokenOnce(t *testing.T) {
	g := newGate(t)
	shown := g.create(time.Hour)
	var in atomic.Int32
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			if code, _ := g.join(t.Context(), join.ServerJoinRequest{Token: shown, Attempt: string(rune('a' + i)), Name: "two"}); code == http.StatusOK {
				in.Add(1)
			}
		})
	}
	all.Wait()
	if in.Load() != 1 {
		t.Errorf("%d requests succeeded", in.Load())
	}
}

// TestServersAskNobodyElse checks that no group of an API user allows joining as a server.
func TestServersAskNobodyElse(t *testing.T) {
	g := newGate(t)
	for _, group := range []string{"system:bootstrappers:skiff:server", user.SystemPrivilegedGroup} {
		ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: "mallory", Groups: []string{group}})
		if code, text := g.join(ctx, join.ServerJoinRequest{Name: "two"}); code != http.StatusUnauthorized {
			t.Errorf("%s: %d %s", group, code, text)
		}
	}
}

// TestServerTokenAdmin tests valid and invalid requests to ServerTokensPath.
func TestServerTokenAdmin(t *testing.T) {
	tokens := &join.ServerTokens{Store: storetest.NewMemory(t), Now: func() time.Time { return now }}
	admin := tokens.Admin(func() string { return strings.Repeat("0a", 32) })
	for _, c := range []struct {
		method, path, body string
		code               int
	}{
		{"POST", "", `{}`, 200},
		{"POST", "", `{"seconds":86400}`, 200},
		{"POST", "", `{"seconds":86401}`, 400},
		{"POST", "", `{"seconds":-1}`, 400},
		{"POST", "", `{"seconds":9223372036854775807}`, 400},
		{"POST", "", `{"description":"` + strings.Repeat("x", 1025) + `"}`, 400},
		{"POST", "", `soon`, 400},
		{"POST", "abcdef", `{}`, 400},
		{"DELETE", "", ``, 400},
		{"DELETE", "abcdef", ``, 404},
		{"DELETE", "../encryption/x", ``, 400},
		{"GET", "", ``, 200},
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(c.method, join.ServerTokensPath, strings.NewReader(c.body))
		r.URL.Path += c.path
		admin.ServeHTTP(w, r)
		if w.Code != c.code {
			t.Errorf("%s %s %.40s: %d %s", c.method, c.path, c.body, w.Code, w.Body)
		}
	}
}

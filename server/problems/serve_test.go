package problems

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/protocol/health"
	"skiff/server/api/adminapi"
)

func TestEachSeesTheirPart(t *testing.T) {
	about := func(name string, o health.Object, applications ...string) health.Problem {
		return health.Problem{Name: name, Cause: "cause-of-" + name, Detail: "detail-of-" + name, Subject: o, Objects: []health.Object{o}, Applications: applications}
	}
	all := &health.Report{
		Cluster: health.Summary{Leader: "attic"},
		Problems: []health.Problem{
			about("Lost", health.Node("attic"), "shop/web", "bank/vault"), about("Hot", health.Node("cellar")),
			about("Shop", health.Core("Pod", "shop", "web"), "shop/web"), about("Bank", health.Core("Pod", "bank", "vault"), "bank/vault"),
		},
		Applications: []health.Application{{Namespace: "shop", URLs: []string{"https://shop.example"}}, {Namespace: "bank"}},
	}
	rules := authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		if name := a.GetUser().GetName(); name == "admin" || a.GetNamespace() == "shop" && (name == "owner" || name == "pod-viewer" && a.GetResource() == "pods") {
			return authorizer.DecisionAllow, "", nil
		}
		return authorizer.DecisionNoOpinion, "", nil
	})
	words := []string{"attic", "cellar", "bank", "shop.example", "Lost", "cause-of-Lost", "cause-of-Shop", "detail-of-Shop"}
	for name, want := range map[string][]string{
		"admin":              words,
		"owner":              {"shop.example", "Lost", "cause-of-Shop", "detail-of-Shop"},
		"pod-viewer":         {"Lost", "cause-of-Shop"},
		"system:node:cellar": {"cellar"},
		"stranger":           {},
	} {
		ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: name, Groups: []string{user.AllAuthenticated, user.NodesGroup}})
		rights, err := adminapi.RightsOf(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), http.MethodGet, rules)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := json.Marshal(partFor(rights, all, true))
		if got := keep(words, func(w string) bool { return strings.Contains(string(text), w) }); !slices.Equal(got, want) {
			t.Errorf("%s sees %q in %s", name, got, text)
		}
	}
}

func TestBoxSpeaksOnlyForItself(t *testing.T) {
	long := strings.Repeat("x\n\x1b", 1000)
	lie := health.Problem{Name: long, Severity: "none", Cause: long, Detail: long, Subject: health.Node("other"), Applications: []string{"other/web"}, Expected: true}
	text, _ := json.Marshal(bounded(health.Box{Version: long, Problems: slices.Repeat([]health.Problem{lie}, 100)}))
	if len(text) > 32<<10 || slices.ContainsFunc([]string{"other", "none", "expected", `\n`, `\u001b`}, func(w string) bool { return strings.Contains(string(text), w) }) {
		t.Errorf("%d bytes: %.2000s", len(text), text)
	}
}

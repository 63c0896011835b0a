package webhook_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/auth/authz/webhook"
)

const head = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthorizationConfiguration\nauthorizers:\n"

func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func configuration(t *testing.T, url, policy string) []byte {
	t.Helper()
	file := write(t, "webhook.yaml", fmt.Sprintf("apiVersion: v1\nkind: Config\nclusters: [{name: it, cluster: {server: %q}}]\ncontexts: [{name: it, context: {cluster: it}}]\ncurrent-context: it\n", url))
	return []byte(head + `- {type: Webhook, name: office, webhook: {
    timeout: 3s, subjectAccessReviewVersion: v1, matchConditionSubjectAccessReviewVersion: v1, failurePolicy: ` + policy + `,
    connectionInfo: {type: KubeConfigFile, kubeConfigFile: ` + file + `},
    matchConditions: [{expression: "!('system:nodes' in request.groups)"}]}}
- {type: Node, name: node}
- {type: RBAC, name: rbac}
`)
}

func TestWebhook(t *testing.T) {
	var asked atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		var review authorizationv1.SubjectAccessReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil || review.Spec.User == "broken" {
			http.Error(w, "away", http.StatusBadGateway)
			return
		}
		review.Status.Allowed, review.Status.Denied = review.Spec.User == "carol", review.Spec.User == "eve"
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review)
	}))
	t.Cleanup(service.Close)
	for policy, onError := range map[string]authorizer.Decision{"NoOpinion": authorizer.DecisionNoOpinion, "Deny": authorizer.DecisionDeny} {
		chain, err := webhook.New(configuration(t, service.URL, policy), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if len(chain.Members) != 3 || chain.Members[1].Type != "Node" || chain.Members[2].Type != "RBAC" {
			t.Fatalf("%+v", chain.Members)
		}
		for _, c := range []struct {
			user  user.DefaultInfo
			want  authorizer.Decision
			asked int64
		}{
			{user.DefaultInfo{Name: "carol"}, authorizer.DecisionAllow, 1},
			{user.DefaultInfo{Name: "carol"}, authorizer.DecisionAllow, 0},
			{user.DefaultInfo{Name: "eve"}, authorizer.DecisionDeny, 1},
			{user.DefaultInfo{Name: "dave"}, authorizer.DecisionNoOpinion, 1},
			{user.DefaultInfo{Name: "broken"}, onError, 2},
			{user.DefaultInfo{Name: "system:node:box", Groups: []string{"system:nodes"}}, authorizer.DecisionNoOpinion, 0},
		} {
			before := asked.Load()
			got, _, err := chain.Members[0].Authorize(t.Context(), authorizer.AttributesRecord{User: &c.user, Verb: "get", Resource: "pods", ResourceRequest: true})
			if failed := c.user.Name == "broken"; failed != (err != nil) || failed && !strings.HasPrefix(err.Error(), "authorization webhook office: ") {
				t.Errorf("%s: got error %v", c.user.Name, err)
			}
			if n := asked.Load() - before; got != c.want || n != c.asked {
				t.Errorf("%s, %s: %v after %d calls, want %v after %d", policy, c.user.Name, got, n, c.want, c.asked)
			}
		}
	}
}

func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "expected apiVersion apiserver.config.k8s.io/v1",
		head + "- {type: RBAC, name: rbac}\n": "authorizers: Node is missing, which the cluster's own components need",
		head + "- {type: AlwaysAllow, name: open}\n":                                                         `authorizers[0].type: Unsupported value: "AlwaysAllow"`,
		string(configuration(t, "https://office", "Deny")) + "- {type: Webhook, name: other, webhook: {}}\n": "authorizers[3].timeout: Required value",
	} {
		if _, err := webhook.New([]byte(text), slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v\nwant %s", err, want)
		}
	}
}

package webhook_test

import (
	"context"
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
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/server/auth/authn/webhook"
)

// teller records log messages.
type teller struct {
	slog.Handler
	told *[]string
}

func (teller) Enabled(context.Context, slog.Level) bool { return true }

func (t teller) Handle(_ context.Context, r slog.Record) error {
	*t.told = append(*t.told, r.Message)
	return nil
}

func TestWebhook(t *testing.T) {
	var asked atomic.Int64
	var away atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		var review authenticationv1.TokenReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil || away.Load() {
			http.Error(w, "away", http.StatusBadGateway)
			return
		}
		if name, ok := strings.CutPrefix(review.Spec.Token, "token of "); ok {
			review.Status = authenticationv1.TokenReviewStatus{Authenticated: true, User: authenticationv1.UserInfo{Username: name, Groups: []string{"staff"}}}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review)
	}))
	t.Cleanup(service.Close)
	file := filepath.Join(t.TempDir(), "webhook.yaml")
	text := fmt.Sprintf("apiVersion: v1\nkind: Config\nclusters: [{name: it, cluster: {server: %q}}]\ncontexts: [{name: it, context: {cluster: it}}]\ncurrent-context: it\n", service.URL)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var told []string
	a, err := webhook.New(webhook.Config{
		File: file, Version: "v1", TTL: time.Minute, Audiences: authenticator.Audiences{"api"},
		Own: func(text string) bool { return text == "token of the cluster" }, Logger: slog.New(teller{slog.DiscardHandler, &told}),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx := authenticator.WithAudiences(t.Context(), authenticator.Audiences{"api"})
	for _, step := range []struct {
		token, want string
		asked       int64
		away        bool
	}{
		{"token of carol", "carol [staff]", 1, false},
		{"token of carol", "carol [staff]", 0, false},
		{"rubbish", "nobody", 1, false},
		{"rubbish", "nobody", 0, false},
		{"token of system:admin", `authentication webhook ` + service.URL + `: user "system:admin": names with the prefix system: are reserved for the cluster`, 1, false},
		{"token of the cluster", "nobody", 0, false},
		{"token of carol", "carol [staff]", 0, true},
		{"token of dave", "away", 2, true},
		{"token of erin", "away", 2, true},
		{"token of dave", "dave [staff]", 1, false},
	} {
		away.Store(step.away)
		before := asked.Load()
		resp, ok, err := a.AuthenticateToken(ctx, step.token)
		got := "nobody"
		switch {
		case err != nil:
			got = err.Error()
		case ok:
			got = fmt.Sprint(resp.User.GetName(), " ", resp.User.GetGroups())
		}
		if !strings.Contains(got, step.want) || asked.Load()-before != step.asked {
			t.Errorf("%s: %d requests, got %s\nwant %s", step.token, asked.Load()-before, got, step.want)
		}
	}
	if len(told) != 2 {
		t.Errorf("logged %q", told)
	}
}

// Package webhook authenticates tokens through a service outside of the cluster, with TokenReviews
// (upstream's webhook token authentication).
//
//	a, err := webhook.New(webhook.Config{File: "/etc/skiff/webhook.yaml", Version: "v1", TTL: 2 * time.Minute})
//	authn.New(authn.Config{Tokens: []authenticator.Token{verifier, a}})
//
// It must be the last authenticator in the list, because it sends every token that the others do
// not recognize.
package webhook

import (
	"context"
	"log/slog"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/plugin/pkg/authenticator/token/webhook"

	"skiff/internal/network/externalhttp"
	"skiff/server/auth/authn/external"
)

// Config configures the webhook.
type Config struct {
	// File is a kubeconfig. Its cluster is the service, and its user the API server's identity.
	File string
	// Version is the version of the TokenReviews, v1 or v1beta1.
	Version string
	// TTL is how long a response is cached.
	TTL time.Duration
	// Audiences are the API server's audiences.
	Audiences authenticator.Audiences
	// Own reports whether a token is the cluster's own. Such tokens are never sent to the service.
	// nil means that there are none.
	Own    func(text string) bool
	Logger *slog.Logger
}

// retries covers a service that is restarting. More retries would only delay the error.
var retries = wait.Backoff{Duration: 250 * time.Millisecond, Jitter: 0.2, Steps: 2}

// New returns the authenticator for a webhook.
func New(cfg Config) (authenticator.Token, error) {
	client, err := externalhttp.LoadKubeconfig(cfg.File, "authentication webhook", cfg.Logger)
	if err != nil {
		return nil, err
	}
	asked, err := webhook.New(client, cfg.Version, cfg.Audiences, retries)
	if err != nil {
		return nil, err
	}
	g := external.New(external.Config{Name: "authentication webhook " + client.Host, Authenticator: asked, TTL: cfg.TTL})
	if cfg.Own == nil {
		return g, nil
	}
	return authenticator.TokenFunc(func(ctx context.Context, text string) (*authenticator.Response, bool, error) {
		if cfg.Own(text) {
			return nil, false, nil
		}
		return g.AuthenticateToken(ctx, text)
	}), nil
}

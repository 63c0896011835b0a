// Package oidc authenticates users by the ID tokens of OpenID Connect issuers, configured by
// upstream's AuthenticationConfiguration (KEP-3331). Upstream's authenticator verifies the tokens;
// this package adds limits, caches and reloading.
//
//	cfg, err := oidc.Parse(text, ownIssuers...)
//	a, err := oidc.New(oidc.Config{Authentication: cfg, OwnIssuers: ownIssuers, Logger: log})
//	authn.New(authn.Config{Tokens: []authenticator.Token{verifier, a}})
//	a.Follow(ctx, path, text) // the file of the configuration, until ctx ends
//
// An issuer's keys are fetched when the first of its tokens arrives, and no goroutine waits for
// them, because a machine may start without a network or never have one.
package oidc

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/plugin/pkg/authenticator/token/oidc"

	"skiff/server/auth/authn/external"
)

// acceptedTTL is how long an accepted token is cached, the same as upstream.
const acceptedTTL = 10 * time.Second

// Config configures the accepted issuers.
type Config struct {
	// Authentication is the result of Parse or Issuer.Configuration.
	Authentication *apiserver.AuthenticationConfiguration
	// Algorithms are the accepted signature algorithms (RFC 7518); empty means all that upstream
	// supports.
	Algorithms []string
	// OwnIssuers are the issuers of service account tokens. No other issuer may use these names.
	OwnIssuers []string
	Logger     *slog.Logger
	// Now returns the current time; nil means time.Now.
	Now func() time.Time
}

// Authenticator implements authenticator.Token.
type Authenticator struct {
	cfg     Config
	issuers atomic.Pointer[issuers]
}

// issuers are the issuers of one configuration.
type issuers struct {
	byURL     map[string]*external.Authenticator
	providers []Provider
	end       context.CancelFunc
}

// Provider is an issuer at which users can sign in.
type Provider struct {
	Issuer, DiscoveryURL string
	// ClientID is the first audience that is accepted.
	ClientID string
	// Client trusts the issuer's CAs, and only uses HTTPS.
	Client *http.Client
}

// Providers returns the issuers in the order of the configuration.
func (a *Authenticator) Providers() []Provider { return a.issuers.Load().providers }

// New returns an Authenticator.
func New(cfg Config) (*Authenticator, error) {
	if len(cfg.Algorithms) == 0 {
		cfg.Algorithms = oidc.AllValidSigningAlgorithms()
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	a := &Authenticator{cfg: cfg}
	if err := a.use(cfg.Authentication); err != nil {
		return nil, err
	}
	return a, nil
}

// use replaces the accepted issuers with those of cfg.
func (a *Authenticator) use(cfg *apiserver.AuthenticationConfiguration) error {
	ctx, end := context.WithCancel(context.Background())
	next := &issuers{byURL: map[string]*external.Authenticator{}, end: end}
	for _, j := range cfg.JWT {
		g, provider, err := a.issuer(ctx, j)
		if err != nil {
			end()
			return fmt.Errorf("issuer %s: %w", j.Issuer.URL, err)
		}
		next.byURL[j.Issuer.URL], next.providers = g, append(next.providers, provider)
	}
	if before := a.issuers.Swap(next); before != nil {
		before.end()
	}
	return nil
}

// issuer returns upstream's authenticator with this package's key set and HTTP client, which have
// limits.
func (a *Authenticator) issuer(ctx context.Context, j apiserver.JWTAuthenticator) (*external.Authenticator, Provider, error) {
	client, err := newClient(j.Issuer.CertificateAuthority)
	if err != nil {
		return nil, Provider{}, err
	}
	k := newKeySet(j.Issuer, client, a.cfg.Algorithms, a.cfg.Now, a.cfg.Logger)
	j.Issuer.DiscoveryURL = "" // the key set fetches it
	t, err := oidc.New(ctx, oidc.Options{
		JWTAuthenticator: j, KeySet: k, Client: client, Compiler: compiler{},
		SupportedSigningAlgs: a.cfg.Algorithms, DisallowedIssuers: a.cfg.OwnIssuers,
	})
	if err != nil {
		return nil, Provider{}, err
	}
	provider := Provider{Issuer: j.Issuer.URL, DiscoveryURL: k.discovery, ClientID: j.Issuer.Audiences[0], Client: client}
	return external.New(external.Config{Name: "issuer " + j.Issuer.URL, Authenticator: withUnavailable{t, j.Issuer.URL}, TTL: acceptedTTL, Now: a.cfg.Now}), provider, nil
}

// withUnavailable returns a Status 503 if the issuer's keys are unavailable, so that users with a
// valid token do not have to log in again.
type withUnavailable struct {
	authenticator.Token
	issuer string
}

// AuthenticateToken implements authenticator.Token.
func (w withUnavailable) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	var away bool // upstream's errors have no types to check
	resp, ok, err := w.Token.AuthenticateToken(context.WithValue(ctx, unavailableKey{}, &away), text)
	if err != nil && away {
		err = fmt.Errorf("%w: %w", apierrors.NewServiceUnavailable("cannot fetch the keys of issuer "+w.issuer+", try again"), err)
	}
	return resp, ok, err
}

// unavailableKey is the context key of a *bool that is set if the issuer's keys are unavailable.
type unavailableKey struct{}

// AuthenticateToken implements authenticator.Token. For tokens of unknown issuers, it returns false
// without an error and without sending a request.
func (a *Authenticator) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	issuer := issuerOf(text)
	g := a.issuers.Load().byURL[issuer]
	if g == nil {
		if issuer != "" {
			a.cfg.Logger.Debug("the issuer of a token is not configured", "issuer", issuer)
		}
		return nil, false, nil
	}
	return g.AuthenticateToken(ctx, text)
}

// issuerOf returns the issuer that a token claims, without verifying it; "" if text is not a JWT.
// Google omits the scheme in some tokens.
func issuerOf(text string) string {
	_, rest, _ := strings.Cut(text, ".")
	payload, signature, _ := strings.Cut(rest, ".")
	if signature == "" || strings.Contains(signature, ".") {
		return ""
	}
	raw, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil {
		return ""
	}
	var c struct {
		Issuer string `json:"iss"`
	}
	if err := json.Unmarshal(raw, &c); err != nil {
		return ""
	}
	if c.Issuer == "accounts.google.com" {
		return "https://accounts.google.com"
	}
	return c.Issuer
}

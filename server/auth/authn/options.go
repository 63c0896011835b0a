package authn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/internal/kube/configfile"
	"skiff/internal/protocol/handover"
	"skiff/server/auth/authn/oidc"
	"skiff/server/auth/authn/token"
	"skiff/server/auth/authn/webhook"
	"skiff/server/cluster/join"
)

// Options configure authentication in addition to the cluster's own certificates and tokens.
type Options struct {
	// Anonymous selects the paths for which requests need no credentials: all ("true"), none
	// ("false"), or openPaths ("").
	Anonymous string
	// File is the path of an AuthenticationConfiguration; "" means none.
	File string
	// OIDC configures an issuer without such a file. OIDCCAFile contains the CAs for its
	// certificate.
	OIDC       oidc.Issuer
	OIDCCAFile string
	// WebhookFile is the kubeconfig of a webhook that authenticates tokens; "" means none.
	WebhookFile    string
	WebhookVersion string
	WebhookTTL     time.Duration
	// AccountIssuers are the issuers of service account tokens. New tokens have the first one, and
	// all are accepted. The cluster's default issuer is always accepted, and used for new tokens if
	// there is no other.
	AccountIssuers []string
	// JWKSURI is the published URL of the keys of service account tokens; "" means this server's.
	JWKSURI string
	// MaxTokenExpiration is the maximum lifetime of service account tokens; 0 means no maximum.
	MaxTokenExpiration time.Duration

	// Text is the content of File, read by Validate.
	Text string
}

// joinPaths never need credentials. Through the first one, a new node verifies the server before it
// sends its token. The others verify tokens themselves.
var joinPaths = []string{join.AuthoritiesPath, join.ServersPath, handover.BoxPath}

// openPaths need no credentials by default, because load balancers and clients use them before they
// have any.
var openPaths = []string{"/healthz", "/livez", "/readyz", "/version"}

// Validate reads the files and returns all mistakes.
func (a *Options) Validate(domain string) (errs []error) {
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	switch a.Anonymous {
	case "", "true", "false":
	default:
		bad("anonymous-auth: invalid value %q, expected true or false", a.Anonymous)
	}
	if a.MaxTokenExpiration != 0 && (a.MaxTokenExpiration < time.Hour || a.MaxTokenExpiration > 1<<32*time.Second) {
		bad("service-account-max-token-expiration: %s is not between 1h and 2^32 seconds", a.MaxTokenExpiration)
	}
	a.validateIssuers(bad)
	if a.WebhookFile != "" {
		if _, err := a.webhook(webhook.Config{}); err != nil {
			bad("authentication-token-webhook-config-file: %w", err)
		}
	}
	if a.OIDCCAFile != "" {
		text, err := os.ReadFile(a.OIDCCAFile)
		if err != nil {
			bad("oidc-ca-file: %w", err)
		}
		a.OIDC.CA = string(text)
	}
	if a.File != "" {
		text, err := configfile.Read(a.File)
		if err != nil {
			return append(errs, fmt.Errorf("authentication-config: %w", err))
		}
		a.Text = string(text)
	}
	if _, err := a.Configuration(domain); err != nil {
		errs = append(errs, err)
	}
	return errs
}

// validateIssuers checks the issuers like upstream's flags. In addition, the first issuer must be
// an HTTPS URL, so that others can fetch the keys.
func (a *Options) validateIssuers(bad func(format string, args ...any)) {
	for i, issuer := range a.AccountIssuers {
		u, err := url.Parse(issuer)
		switch {
		case issuer == token.LegacyIssuer:
			bad("service-account-issuer: %s is reserved for tokens in Secrets", issuer)
		case strings.Contains(issuer, ":") && err != nil:
			bad("service-account-issuer: invalid URL %q", issuer)
		case i == 0 && (err != nil || !isHTTPS(u) || u.RawQuery != "" || u.Fragment != ""):
			bad("service-account-issuer: invalid first issuer %q, expected https://HOST/PATH", issuer)
		}
	}
	if u, err := url.Parse(a.JWKSURI); a.JWKSURI != "" && (err != nil || !isHTTPS(u)) {
		bad("service-account-jwks-uri: invalid URL %q, expected https://HOST/PATH", a.JWKSURI)
	}
}

func isHTTPS(u *url.URL) bool { return u.Scheme == "https" && u.Host != "" }

// hasOIDC reports whether any of the oidc- flags is set.
func (a *Options) hasOIDC() bool {
	o := a.OIDC
	return o.URL+o.ClientID+o.CA+o.UsernamePrefix+o.GroupsClaim+o.GroupsPrefix != "" || len(o.RequiredClaims) > 0
}

// ServiceAccountIssuers returns the issuers of service account tokens. New tokens have the first
// one.
func (a *Options) ServiceAccountIssuers(clusterDomain string) []string {
	all := slices.Clone(a.AccountIssuers)
	if own := "https://kubernetes.default.svc." + clusterDomain; !slices.Contains(all, own) {
		all = append(all, own)
	}
	return all
}

// Configuration returns the configuration of external issuers, nil if there are none.
func (a *Options) Configuration(domain string) (*apiserver.AuthenticationConfiguration, error) {
	switch {
	case a.Text != "" && a.hasOIDC():
		return nil, errors.New("authentication-config: it cannot be combined with the oidc- flags, remove these")
	case a.Text != "":
		cfg, err := oidc.Parse([]byte(a.Text), a.ServiceAccountIssuers(domain)...)
		if err == nil && cfg.Anonymous != nil && a.Anonymous != "" {
			err = errors.New("anonymous: anonymous-auth is set as well, remove one of them")
		}
		if err != nil {
			return nil, fmt.Errorf("authentication-config: %w", err)
		}
		return cfg, nil
	case a.hasOIDC():
		return a.OIDC.Configuration(a.ServiceAccountIssuers(domain)...)
	}
	return nil, nil
}

func (a *Options) webhook(cfg webhook.Config) (authenticator.Token, error) {
	cfg.File, cfg.Version, cfg.TTL, cfg.Logger = a.WebhookFile, a.WebhookVersion, a.WebhookTTL, slog.Default()
	return webhook.New(cfg)
}

// anonymous returns the paths that need no credentials, nil for all paths.
func (a *Options) anonymous(cfg *apiserver.AuthenticationConfiguration) []string {
	file := cfg != nil && cfg.Anonymous != nil
	switch {
	case a.Anonymous == "false", file && !cfg.Anonymous.Enabled:
		return joinPaths
	case file && len(cfg.Anonymous.Conditions) > 0:
		paths := slices.Clone(joinPaths)
		for _, c := range cfg.Anonymous.Conditions {
			paths = append(paths, c.Path)
		}
		return paths
	case a.Anonymous == "true", file:
		return nil
	}
	return slices.Concat(joinPaths, openPaths)
}

// External contains the authenticators for external identity providers.
type External struct {
	Tokens []authenticator.Token
	// AnonymousPaths need no credentials; empty means all paths.
	AnonymousPaths []string

	options *Options
	oidc    *oidc.Authenticator
}

// External creates the external authenticators. issuer is the issuer of the cluster's own tokens.
func (a *Options) External(domain string, issuer *token.Issuer) (*External, error) {
	cfg, err := a.Configuration(domain)
	if err != nil {
		return nil, err
	}
	e := &External{options: a, AnonymousPaths: a.anonymous(cfg)}
	if cfg != nil {
		e.oidc, err = oidc.New(oidc.Config{
			Authentication: cfg, Algorithms: a.algorithms(), OwnIssuers: a.ServiceAccountIssuers(domain), Logger: slog.Default(),
		})
		if err != nil {
			return nil, err
		}
		e.Tokens = append(e.Tokens, e.oidc)
	}
	if a.WebhookFile != "" {
		w, err := a.webhook(webhook.Config{Audiences: issuer.Audiences(), Own: issuer.Claimed})
		if err != nil {
			return nil, fmt.Errorf("authentication-token-webhook-config-file: %w", err)
		}
		e.Tokens = append(e.Tokens, w)
	}
	return e, nil
}

// Providers returns the OpenID Connect issuers.
func (e *External) Providers() []oidc.Provider {
	if e.oidc == nil {
		return nil
	}
	return e.oidc.Providers()
}

// Run reloads authentication-config when it changes, until ctx ends.
func (e *External) Run(ctx context.Context) {
	if e.oidc == nil || e.options.File == "" {
		return
	}
	if err := e.oidc.Follow(ctx, e.options.File, []byte(e.options.Text)); err != nil {
		slog.Warn("cannot watch authentication-config any more, restart skiff after a change", "path", e.options.File, "err", strings.TrimSpace(err.Error()))
	}
}

// algorithms returns the signature algorithms for the issuer configured by flags. Issuers in a file
// may use all supported ones.
func (a *Options) algorithms() []string {
	if a.Text != "" {
		return nil
	}
	return a.OIDC.SigningAlgorithms
}

// Package authn authenticates requests: by a client certificate, a service account token, another
// bearer token, the headers of a front proxy, or anonymously.
//
//	auth := authn.New(authn.Config{
//		ClientCA: p.Client.Pool, FrontProxyCA: p.FrontProxy.Pool,
//		Tokens: []authenticator.Token{verifier}, Anonymous: true,
//	})
//	api.New(api.Config{Authenticator: auth, ...})
//
// The TLS listener must request a client certificate without verifying it (tls.RequestClientCert).
// Then, a bad certificate results in a readable Status 401 and not in a failed handshake.
//
// In-process components do not need authentication: the request's context contains their user (see
// package apiclient).
package authn

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/metric"
)

// Config selects the accepted credentials.
type Config struct {
	// ClientCA returns the CAs for client certificates. It must return the same pool until they
	// change. nil rejects all certificates.
	ClientCA func() *x509.CertPool
	// Revoked returns an error if a valid client certificate was revoked. Clients see it if it is
	// an *errors.StatusError. It is called for each request. nil means that no certificate is
	// revoked.
	Revoked func(context.Context, *x509.Certificate) error
	// KnownNode reports whether a certificate that ClientCA does not verify identifies the node in its common name
	// nevertheless. nil means that none does.
	KnownNode func(context.Context, *x509.Certificate) bool
	// CertificateProofs also accepts client certificates in tokens that are signed with their keys, which the
	// dashboard makes.
	CertificateProofs bool
	// FrontProxyCA returns the CAs for certificates of front proxies; nil disables front proxies.
	FrontProxyCA func() *x509.CertPool
	// FrontProxyNames are the common names that front proxies may have; any if empty.
	FrontProxyNames []string
	// Tokens authenticate bearer tokens. They are tried in order.
	Tokens []authenticator.Token
	// Audiences are the API server's audiences. They apply to tokens whose authenticator does not
	// support audiences.
	Audiences authenticator.Audiences
	// Anonymous accepts requests without credentials as system:anonymous. Otherwise, they are
	// rejected.
	Anonymous bool
	// AnonymousPaths restricts Anonymous to these exact paths; empty means all paths. It
	// corresponds to upstream's anonymous.conditions.
	AnonymousPaths []string
	// Now returns the current time; nil means time.Now.
	Now func() time.Time
}

// Authenticator authenticates requests. It implements authenticator.Request, and
// authenticator.Token for TokenReviews.
type Authenticator struct {
	requests  []authenticator.Request
	tokens    tokens
	audiences authenticator.Audiences
	lifetimes *metric.Durations
	// anonymous reports whether a path allows anonymous requests.
	anonymous func(path string) bool
}

// New returns an Authenticator. Like upstream, it tries the front proxy, the client certificate,
// the bearer token and anonymous access, in this order.
func New(cfg Config) *Authenticator {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	a := &Authenticator{tokens: cfg.Tokens, audiences: cfg.Audiences, lifetimes: newLifetimes(), anonymous: func(path string) bool {
		return cfg.Anonymous && (len(cfg.AnonymousPaths) == 0 || slices.Contains(cfg.AnonymousPaths, path))
	}}
	if cfg.FrontProxyCA != nil {
		a.requests = append(a.requests, newFrontProxy(cfg.FrontProxyCA, cfg.FrontProxyNames, cfg.Now))
	}
	if cfg.ClientCA != nil {
		certificates := newClientCertificate(cfg.ClientCA, cfg.Now, cfg.Revoked, a.lifetimes)
		a.requests = append(a.requests, certificates)
		if cfg.KnownNode != nil {
			a.requests = append(a.requests, knownNode(cfg.KnownNode))
		}
		if cfg.CertificateProofs {
			a.tokens = append(tokens{certificateProof{certificates}}, a.tokens...)
		}
	}
	if len(a.tokens) > 0 {
		a.requests = append(a.requests, bearer{a.tokens})
	}
	return a
}

// Metrics returns the metrics of the clients' certificates.
func (a *Authenticator) Metrics() prometheus.Collector { return a.lifetimes }

// AuthenticateRequest implements authenticator.Request. It removes valid bearer tokens from the
// request.
func (a *Authenticator) AuthenticateRequest(req *http.Request) (*authenticator.Response, bool, error) {
	// Keep the audiences in the context: a TokenReview may ask for others than the API server's.
	if _, asked := authenticator.AudiencesFrom(req.Context()); !asked && len(a.audiences) > 0 {
		req = req.WithContext(authenticator.WithAudiences(req.Context(), a.audiences))
	}
	resp, ok, err := firstSuccess(a.requests, func(r authenticator.Request) (*authenticator.Response, bool, error) {
		return r.AuthenticateRequest(req)
	})
	switch {
	case err != nil:
		return nil, false, err
	case ok:
		return a.authenticated(req.Context(), resp)
	case req.URL != nil && a.anonymous(req.URL.Path): // TokenReviews have no URL and are never anonymous
		return &authenticator.Response{User: anonymousUser, Audiences: a.audiences}, true, nil
	}
	return nil, false, nil
}

// AuthenticateToken implements authenticator.Token, for TokenReviews.
func (a *Authenticator) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	resp, ok, err := a.tokens.AuthenticateToken(ctx, text)
	if err != nil || !ok {
		return nil, false, err
	}
	return a.authenticated(ctx, resp)
}

// authenticated adds the group system:authenticated. Credentials without audiences are only valid
// for this server, so they are rejected if the context asks for other audiences.
func (a *Authenticator) authenticated(ctx context.Context, r *authenticator.Response) (*authenticator.Response, bool, error) {
	out := &authenticator.Response{User: withAuthenticatedGroup(r.User), Audiences: r.Audiences}
	if len(out.Audiences) > 0 || len(a.audiences) == 0 {
		return out, true, nil
	}
	out.Audiences = a.audiences
	if asked, ok := authenticator.AudiencesFrom(ctx); ok {
		out.Audiences = a.audiences.Intersect(asked)
	}
	if len(out.Audiences) == 0 {
		return nil, false, nil
	}
	return out, true, nil
}

var anonymousUser = &user.DefaultInfo{Name: user.Anonymous, Groups: []string{user.AllUnauthenticated}}

func withAuthenticatedGroup(u user.Info) user.Info {
	groups := u.GetGroups()
	if u.GetName() == user.Anonymous {
		return u
	}
	for _, g := range groups {
		if g == user.AllAuthenticated || g == user.AllUnauthenticated {
			return u
		}
	}
	all := make([]string, 0, len(groups)+1)
	return &user.DefaultInfo{
		Name:   u.GetName(),
		UID:    u.GetUID(),
		Groups: append(append(all, groups...), user.AllAuthenticated),
		Extra:  u.GetExtra(),
	}
}

type tokens []authenticator.Token

// maxToken is the maximum length of a token in bytes. Even an ID token with a thousand groups is
// shorter.
const maxToken = 32 << 10

// AuthenticateToken implements authenticator.Token.
func (t tokens) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	if len(text) > maxToken {
		return nil, false, fmt.Errorf("bearer token has %d bytes, the maximum is %d", len(text), maxToken)
	}
	return firstSuccess(t, func(a authenticator.Token) (*authenticator.Response, bool, error) {
		return a.AuthenticateToken(ctx, text)
	})
}

// firstSuccess returns the first successful result, or all errors if there is none.
func firstSuccess[T any](all []T, ask func(T) (*authenticator.Response, bool, error)) (*authenticator.Response, bool, error) {
	var errs []error
	for _, a := range all {
		resp, ok, err := ask(a)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if ok {
			return resp, true, nil
		}
	}
	return nil, false, errors.Join(errs...)
}

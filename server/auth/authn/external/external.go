// Package external wraps authenticators that depend on services outside of the cluster, such as an
// OpenID Connect issuer or a webhook.
//
//	wrapped := external.New(external.Config{Name: "issuer https://id.example.org", Authenticator: a, TTL: 10 * time.Second})
//	authn.New(authn.Config{Tokens: []authenticator.Token{verifier, wrapped}})
//
// It rejects users and groups whose names are reserved for the cluster, whatever claim, prefix or
// expression produces them. External services may hang or be overloaded. Therefore, each call has a
// timeout, the number of concurrent calls is limited, and requests that wait for one authenticator
// do not block others.
package external

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/singleflight"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/authenticator"
)

const (
	// answerTimeout is the timeout of a call, including the wait for a free slot.
	answerTimeout = 10 * time.Second
	// maxConcurrent is the maximum number of concurrent calls.
	maxConcurrent = 32
	// rejectedTTL is how long a rejected token is cached, because programs keep retrying with it.
	rejectedTTL = 10 * time.Second
)

// Config configures an Authenticator.
type Config struct {
	// Name identifies the authenticator in errors, for example "issuer https://id.example.org".
	Name string
	// Authenticator is called for each token that is not in the cache.
	Authenticator authenticator.Token
	// TTL is how long an accepted token is cached; 0 disables the cache. Rejected tokens are cached
	// for at most rejectedTTL.
	TTL time.Duration
	// Now returns the current time; nil means time.Now.
	Now func() time.Time
}

// Authenticator implements authenticator.Token.
type Authenticator struct {
	cfg Config
	// accepted and rejected are separate caches, because anybody can fill the latter.
	accepted, rejected cache
	slots              chan struct{}
	inFlight           singleflight.Group
}

// New returns an Authenticator.
func New(cfg Config) *Authenticator {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Authenticator{cfg: cfg, accepted: newCache(), rejected: newCache(), slots: make(chan struct{}, maxConcurrent)}
}

// AuthenticateToken implements authenticator.Token. On a timeout, the error is a Status 503.
func (g *Authenticator) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	audiences, limited := authenticator.AudiencesFrom(ctx)
	k := keyOf(text, audiences)
	if resp, ok := g.accepted.get(k, g.cfg.Now()); ok {
		return resp, true, nil
	}
	if _, ok := g.rejected.get(k, g.cfg.Now()); ok {
		return nil, false, nil
	}
	// Concurrent requests with the same token share one call. It has its own context, so that it
	// does not end with the first request.
	answered := g.inFlight.DoChan(string(k[:]), func() (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
		defer cancel()
		if limited {
			ctx = authenticator.WithAudiences(ctx, audiences)
		}
		resp, err := g.ask(ctx, text)
		switch {
		case resp != nil && g.cfg.TTL > 0:
			g.accepted.put(k, resp, g.cfg.Now().Add(g.cfg.TTL))
		case resp == nil && err == nil:
			g.rejected.put(k, nil, g.cfg.Now().Add(min(g.cfg.TTL, rejectedTTL)))
		}
		return resp, err
	})
	select {
	case <-ctx.Done():
		return nil, false, ctx.Err()
	case a := <-answered:
		resp, _ := a.Val.(*authenticator.Response)
		return resp, resp != nil, a.Err
	}
}

// ask calls the authenticator. It returns nil without an error if the token is rejected.
func (g *Authenticator) ask(ctx context.Context, text string) (resp *authenticator.Response, err error) {
	defer func() {
		if p := recover(); p != nil { // this goroutine belongs to no request, so a panic would end the process
			resp, err = nil, fmt.Errorf("%s: panic: %v", g.cfg.Name, p)
		}
	}()
	select {
	case g.slots <- struct{}{}:
		defer func() { <-g.slots }()
	case <-ctx.Done():
		return nil, g.timeoutError()
	}
	resp, ok, err := g.cfg.Authenticator.AuthenticateToken(ctx, text)
	switch {
	case err != nil && (errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil):
		return nil, g.timeoutError()
	case err != nil:
		return nil, fmt.Errorf("%s: %w", g.cfg.Name, err)
	case !ok:
		return nil, nil
	}
	if err := checkUser(resp.User); err != nil {
		return nil, fmt.Errorf("%s: %w", g.cfg.Name, err)
	}
	return resp, nil
}

func (g *Authenticator) timeoutError() error {
	return apierrors.NewServiceUnavailable(fmt.Sprintf("%s did not answer in time: try again", g.cfg.Name))
}

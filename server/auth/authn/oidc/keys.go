package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"k8s.io/apiserver/pkg/apis/apiserver"
)

const (
	// discoveryPath is relative to the issuer's URL (OpenID Connect Discovery 1.0).
	discoveryPath = "/.well-known/openid-configuration"
	// minFetchInterval is the minimum time between two requests to an issuer. Anybody can cause a
	// request with a token that has an unknown key.
	minFetchInterval = 3 * time.Second
	// keysTTL is how long keys are used before they are fetched again. They remain in use while the
	// issuer is unreachable.
	keysTTL = time.Hour
)

var errSignature = errors.New("not signed by any key of the issuer")

// keySet verifies signatures with the keys that an issuer publishes. It implements oidc.KeySet.
type keySet struct {
	issuer     string
	discovery  string
	client     *http.Client
	algorithms []jose.SignatureAlgorithm
	now        func() time.Time
	log        *slog.Logger

	// asking serializes requests to the issuer.
	asking chan struct{}
	known  atomic.Pointer[published]
}

// published is the result of the last request to an issuer.
type published struct {
	keys []jose.JSONWebKey
	// asked is the time of the last attempt, had that of the last success.
	asked, had time.Time
	// err is the error of the last attempt.
	err error
}

func newKeySet(i apiserver.Issuer, client *http.Client, algorithms []string, now func() time.Time, log *slog.Logger) *keySet {
	k := &keySet{issuer: i.URL, discovery: i.DiscoveryURL, client: client, now: now, log: log, asking: make(chan struct{}, 1)}
	if k.discovery == "" {
		k.discovery = strings.TrimSuffix(i.URL, "/") + discoveryPath
	}
	for _, a := range algorithms {
		k.algorithms = append(k.algorithms, jose.SignatureAlgorithm(a))
	}
	k.known.Store(&published{})
	return k
}

// VerifySignature returns the payload of a token if the issuer signed it.
func (k *keySet) VerifySignature(ctx context.Context, text string) ([]byte, error) {
	token, err := jose.ParseSignedCompact(text, k.algorithms)
	if err != nil {
		return nil, err
	}
	known := k.known.Load()
	payload, err := known.verify(token)
	if err == nil && k.now().Sub(known.had) < keysTTL {
		return payload, nil
	}
	if known, err = k.ask(ctx, known); err != nil {
		return nil, err
	}
	if payload, err = known.verify(token); err != nil && known.err != nil {
		if away, ok := ctx.Value(unavailableKey{}).(*bool); ok {
			*away = true
		}
	}
	return payload, err
}

func (p *published) verify(token *jose.JSONWebSignature) ([]byte, error) {
	id := token.Signatures[0].Header.KeyID
	for i := range p.keys {
		if id == "" || p.keys[i].KeyID == id {
			if payload, err := token.Verify(&p.keys[i]); err == nil {
				return payload, nil
			}
		}
	}
	if p.err != nil {
		return nil, p.err
	}
	return nil, errSignature
}

// ask returns the keys that the issuer publishes. It sends a request unless another caller has just
// done so. seen is the result that the caller has already tried.
func (k *keySet) ask(ctx context.Context, seen *published) (*published, error) {
	select {
	case k.asking <- struct{}{}:
		defer func() { <-k.asking }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	known, now := k.known.Load(), k.now()
	if known != seen || now.Sub(known.asked) < minFetchInterval && !now.Before(known.asked) {
		return known, nil
	}
	next := &published{keys: known.keys, asked: now, had: known.had}
	set, err := k.fetch(ctx)
	if err != nil {
		next.err = fmt.Errorf("fetch the issuer's keys: %w", err)
	} else {
		next.keys, next.had = set, now
	}
	k.known.Store(next)
	switch {
	case err != nil && known.err == nil:
		k.log.Warn("cannot fetch the keys of an OpenID Connect issuer, its tokens may be rejected", "issuer", k.issuer, "err", err)
	case err == nil && known.err != nil:
		k.log.Info("fetched the keys of the OpenID Connect issuer again", "issuer", k.issuer)
	}
	return next, nil
}

// fetch requests the discovery document, and then the keys.
func (k *keySet) fetch(ctx context.Context) ([]jose.JSONWebKey, error) {
	var about struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := k.get(ctx, k.discovery, &about); err != nil {
		return nil, err
	}
	if about.Issuer != k.issuer {
		return nil, fmt.Errorf("%s describes another issuer, %q", k.discovery, about.Issuer)
	}
	var set jose.JSONWebKeySet
	if err := k.get(ctx, about.Keys, &set); err != nil {
		return nil, err
	}
	return set.Keys, nil
}

func (k *keySet) get(ctx context.Context, url string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", url, resp.Status)
	}
	if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
		return fmt.Errorf("cannot parse the response of %s: %w", url, err)
	}
	return nil
}

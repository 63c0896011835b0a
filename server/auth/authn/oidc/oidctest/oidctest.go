// Package oidctest provides an OpenID Connect issuer for tests, with HTTPS on a local port.
package oidctest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
)

// Issuer is an OpenID Connect issuer.
type Issuer struct {
	*httptest.Server
	t testing.TB

	mu   sync.Mutex
	keys map[string]*ecdsa.PrivateKey
	// answer replaces the normal responses if it is not nil.
	answer func(http.ResponseWriter, *http.Request)
	// Asked counts requests.
	Asked atomic.Int64
}

// New starts an issuer that runs until the test ends. It listens on l, or on a free port if l is
// nil.
func New(t testing.TB, l net.Listener) *Issuer {
	t.Helper()
	i := &Issuer{t: t, keys: map[string]*ecdsa.PrivateKey{}}
	i.Server = httptest.NewUnstartedServer(http.HandlerFunc(i.serve))
	if l != nil {
		_ = i.Listener.Close() // it is unused
		i.Listener = l
	}
	i.StartTLS()
	t.Cleanup(i.Close)
	i.Rotate("one")
	return i
}

// Rotate replaces all keys with a new one.
func (i *Issuer) Rotate(id string) {
	i.t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		i.t.Fatal(err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = map[string]*ecdsa.PrivateKey{id: k}
}

// Answers makes f respond to all requests; nil restores the normal responses.
func (i *Issuer) Answers(f func(http.ResponseWriter, *http.Request)) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.answer = f
}

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	i.Asked.Add(1)
	i.mu.Lock()
	answer, keys := i.answer, i.keys
	i.mu.Unlock()
	switch {
	case answer != nil:
		answer(w, r)
	case r.URL.Path == "/.well-known/openid-configuration":
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, i.URL, i.URL+"/keys")
	case r.URL.Path == "/keys":
		var set jose.JSONWebKeySet
		for id, k := range keys {
			set.Keys = append(set.Keys, jose.JSONWebKey{Key: &k.PublicKey, KeyID: id, Algorithm: "ES256", Use: "sig"})
		}
		_ = json.NewEncoder(w).Encode(set)
	default:
		http.NotFound(w, r)
	}
}

// CA returns the issuer's certificate in PEM.
func (i *Issuer) CA() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate().Raw}))
}

// Token returns a token signed with the current key. Claims that are not set get valid defaults.
func (i *Issuer) Token(claims map[string]any) string {
	i.t.Helper()
	i.mu.Lock()
	defer i.mu.Unlock()
	for id, k := range i.keys {
		return i.Signed(jose.ES256, k, id, claims)
	}
	return ""
}

// Signed returns a token signed with any key.
func (i *Issuer) Signed(alg jose.SignatureAlgorithm, key crypto.PrivateKey, id string, claims map[string]any) string {
	i.t.Helper()
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		i.t.Fatal(err)
	}
	signed, err := s.Sign(i.payload(claims))
	if err != nil {
		i.t.Fatal(err)
	}
	text, err := signed.CompactSerialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return text
}

func (i *Issuer) payload(claims map[string]any) []byte {
	i.t.Helper()
	all := map[string]any{"iss": i.URL, "aud": "skiff", "sub": "carol", "exp": time.Now().Add(time.Hour).Unix(), "iat": time.Now().Unix()}
	maps.Copy(all, claims)
	b, err := json.Marshal(all)
	if err != nil {
		i.t.Fatal(err)
	}
	return b
}

// Unsigned returns a token with the algorithm none (RFC 7519, 6).
func (i *Issuer) Unsigned(claims map[string]any) string {
	part := base64.RawURLEncoding.EncodeToString
	return strings.Join([]string{part([]byte(`{"alg":"none"}`)), part(i.payload(claims)), ""}, ".")
}

package token

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	tokenjwt "k8s.io/apiserver/pkg/authentication/token/jwt"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/utils/lru"

	"skiff/internal/host/memory"
)

// Verifier authenticates tokens signed by an Issuer. It implements authenticator.Token.
type Verifier struct {
	issuer *Issuer
	getter Getter
	// seen caches the *verified tokens by their SHA-256, because tokens are secret and long.
	seen *lru.Cache
}

// maxSeen is the maximum number of cached tokens, of about 1 KiB each.
const maxSeen = 1024

// algorithms are the signature algorithms that keys in Config.OldKeys may use.
var algorithms = []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256}

// Verifier returns a Verifier for this issuer's tokens.
func (i *Issuer) Verifier(g Getter) *Verifier {
	return &Verifier{issuer: i, getter: g, seen: lru.New(memory.Scale(maxSeen))}
}

var errNoKey = errors.New("invalid signature, no keys found")

// verified is a token with a valid signature.
type verified struct {
	keyID  string
	claims claims
	user   user.Info
}

// AuthenticateToken implements authenticator.Token. It returns false without an error if the token
// is not from this issuer.
func (v *Verifier) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	key := sha256.Sum256([]byte(text))
	cached, _ := v.seen.Get(key)
	t, ok := cached.(*verified)
	if !ok {
		if !v.issuer.Claimed(text) {
			return nil, false, nil
		}
		var err error
		if t, err = v.parse(text); err != nil {
			return nil, false, err
		}
		v.seen.Add(key, t)
	}
	if v.issuer.accepts(t.keyID) == nil {
		return nil, false, errNoKey
	}
	auds, err := v.audiences(ctx, &t.claims)
	if err != nil {
		return nil, false, err
	}
	if err := v.check(ctx, text, &t.claims); err != nil {
		return nil, false, err
	}
	return &authenticator.Response{User: t.user, Audiences: auds}, true, nil
}

// Claimed reports whether a token claims to be from this issuer, without verifying it. Such tokens
// must not be passed to other authenticators, which may send them to services outside of the
// cluster.
func (i *Issuer) Claimed(text string) bool {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return false
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return false
	}
	var c struct {
		Issuer string `json:"iss"`
	}
	if err := json.Unmarshal(payload, &c); err != nil {
		return false
	}
	return c.Issuer == LegacyIssuer || slices.Contains(i.issuers, c.Issuer)
}

func (v *Verifier) parse(text string) (*verified, error) {
	tok, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, fmt.Errorf("parse service account token: %w", err)
	}
	if len(tok.Headers) == 0 {
		return nil, errNoKey
	}
	t := &verified{keyID: tok.Headers[0].KeyID}
	key := v.issuer.accepts(t.keyID)
	if key == nil {
		return nil, errNoKey
	}
	if err := tok.Claims(key, &t.claims); err != nil {
		return nil, fmt.Errorf("verify service account token: %w", err)
	}
	if t.claims.Kubernetes == nil && t.claims.Issuer != LegacyIssuer {
		return nil, errors.New("service account token has no kubernetes.io claim")
	}
	if t.claims.Issuer == LegacyIssuer {
		if err := checkLegacyClaims(&t.claims); err != nil {
			return nil, err
		}
	}
	t.user = userOf(&t.claims)
	return t, nil
}

// audiences returns the token's audiences that match those in the context, or the API server's if
// the context has none.
func (v *Verifier) audiences(ctx context.Context, c *claims) (authenticator.Audiences, error) {
	have := authenticator.Audiences(c.Audience)
	if len(have) == 0 {
		have = v.issuer.audiences // tokens in Secrets have no audience
	}
	want, ok := authenticator.AudiencesFrom(ctx)
	if !ok {
		want = v.issuer.audiences
	}
	both := have.Intersect(want)
	if len(both) == 0 {
		return nil, fmt.Errorf("token audiences %q is invalid for the target audiences %q", have, want)
	}
	return both, nil
}

func userOf(c *claims) user.Info {
	if c.Issuer == LegacyIssuer {
		return serviceaccount.UserInfo(c.LegacyNamespace, c.LegacyName, c.LegacyUID)
	}
	k := c.Kubernetes
	info := serviceaccount.ServiceAccountInfo{
		Namespace:    k.Namespace,
		Name:         k.ServiceAccount.Name,
		UID:          k.ServiceAccount.UID,
		CredentialID: tokenjwt.CredentialIDForJTI(c.ID),
	}
	if k.Pod != nil {
		info.PodName, info.PodUID = k.Pod.Name, k.Pod.UID
	}
	if k.Node != nil {
		info.NodeName, info.NodeUID = k.Node.Name, k.Node.UID
	}
	return info.UserInfo()
}

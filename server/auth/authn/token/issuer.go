package token

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"uuid"

	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	tokenjwt "k8s.io/apiserver/pkg/authentication/token/jwt"
	"k8s.io/utils/clock"

	"skiff/internal/pki"
)

// LegacyIssuer is the issuer of tokens in Secrets.
const LegacyIssuer = "kubernetes/serviceaccount"

// Config configures an Issuer.
type Config struct {
	// Issuers are the accepted "iss" claims, e.g. https://kubernetes.default.svc.cluster.local. New
	// tokens have the first one.
	Issuers []string
	// Audiences are the API server's audiences; empty means Issuers.
	Audiences []string
	// Key signs new tokens. It must be a P-256 key.
	Key *ecdsa.PrivateKey
	// OldKeys are accepted, but do not sign new tokens.
	OldKeys []pki.AccountKey
	// MaxExpiration is the maximum lifetime that clients may request; 0 means no maximum.
	MaxExpiration time.Duration
	// Clock is the clock; nil means the real one.
	Clock clock.PassiveClock
}

// Issuer signs tokens.
type Issuer struct {
	issuers   []string
	audiences []string
	max       time.Duration
	clock     clock.PassiveClock
	keys      atomic.Pointer[keySet]
}

// keySet contains an issuer's keys by ID.
type keySet struct {
	signer   jose.Signer
	accepted map[string]pki.AccountKey
}

// NewIssuer returns an Issuer.
func NewIssuer(cfg Config) (*Issuer, error) {
	if len(cfg.Issuers) == 0 || cfg.Key == nil {
		return nil, errors.New("create token issuer: Issuers and Key are required")
	}
	i := &Issuer{issuers: cfg.Issuers, audiences: cfg.Audiences, max: cfg.MaxExpiration, clock: cfg.Clock}
	if len(i.audiences) == 0 {
		i.audiences = cfg.Issuers
	}
	if i.clock == nil {
		i.clock = clock.RealClock{}
	}
	return i, i.SetKeys(cfg.Key, cfg.OldKeys)
}

// SetKeys replaces the keys. New tokens are signed with key, and only tokens of key and old are
// accepted.
func (i *Issuer) SetKeys(key *ecdsa.PrivateKey, old []pki.AccountKey) error {
	set := &keySet{accepted: map[string]pki.AccountKey{}}
	for _, k := range old {
		id, err := keyID(k.Key)
		if err != nil {
			return err
		}
		set.accepted[id] = k
	}
	id, err := keyID(&key.PublicKey)
	if err != nil {
		return err
	}
	set.accepted[id] = pki.AccountKey{Key: &key.PublicKey}
	jwk := jose.JSONWebKey{Key: key, KeyID: id, Algorithm: string(jose.ES256), Use: "sig"}
	set.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jwk}, nil)
	if err != nil {
		return fmt.Errorf("create token issuer: %w", err)
	}
	i.keys.Store(set)
	return nil
}

// accepts returns the key with an ID, nil if it is unknown or has expired.
func (i *Issuer) accepts(id string) crypto.PublicKey {
	k, ok := i.keys.Load().accepted[id]
	if !ok || !k.Until.IsZero() && !i.clock.Now().Before(k.Until) {
		return nil
	}
	return k.Key
}

// HasPermanentKey reports whether a token's key is accepted without a time limit.
func (i *Issuer) HasPermanentKey(text string) bool {
	tok, err := jwt.ParseSigned(text, algorithms)
	if err != nil || len(tok.Headers) == 0 {
		return false
	}
	k, ok := i.keys.Load().accepted[tok.Headers[0].KeyID]
	return ok && k.Until.IsZero()
}

// keyID returns the "kid" of a key, the SHA-256 of its DER encoding, the same as upstream.
func keyID(k crypto.PublicKey) (string, error) {
	der, err := x509.MarshalPKIXPublicKey(k)
	if err != nil {
		return "", fmt.Errorf("create token issuer: %w", err)
	}
	sum := sha256.Sum256(der)
	return base64.RawURLEncoding.EncodeToString(sum[:]), nil
}

// Audiences returns the API server's audiences.
func (i *Issuer) Audiences() []string { return i.audiences }

// BoundObject is the object that a token is bound to. At most one field is set, except that a Pod
// may come with its Node, which the token then also contains.
type BoundObject struct {
	Pod    *corev1.Pod
	Secret *corev1.Secret
	Node   *corev1.Node
}

// Issue signs a token for sa. The caller must have validated req.Spec.ExpirationSeconds (nil means
// 3600) and Audiences (empty means the API server's). expires is never later than the expiration
// time in the token.
func (i *Issuer) Issue(ctx context.Context, req *authenticationv1.TokenRequest, sa *corev1.ServiceAccount, bound BoundObject) (token string, expires time.Time, err error) {
	if bound.Secret != nil && (bound.Pod != nil || bound.Node != nil) {
		return "", time.Time{}, errors.New("internal error, token can only be bound to one object type")
	}
	life := int64(defaultExpiration / time.Second)
	if s := req.Spec.ExpirationSeconds; s != nil {
		life = *s
	}
	audiences := req.Spec.Audiences
	if len(audiences) == 0 {
		audiences = i.audiences
	}
	now := i.clock.Now()
	expires = now.Add(time.Duration(life) * time.Second)
	c := claims{
		Issuer:    i.issuers[0],
		Subject:   serviceaccount.MakeUsername(sa.Namespace, sa.Name),
		Audience:  audiences,
		IssuedAt:  jwt.NewNumericDate(now),
		NotBefore: jwt.NewNumericDate(now),
		Expiry:    jwt.NewNumericDate(expires),
		ID:        uuid.New().String(),
		Kubernetes: &kubernetesClaims{
			Namespace:      sa.Namespace,
			ServiceAccount: ref{Name: sa.Name, UID: string(sa.UID)},
		},
	}
	if bound.Pod != nil {
		c.Kubernetes.Pod = refTo(bound.Pod)
	}
	if bound.Secret != nil {
		c.Kubernetes.Secret = refTo(bound.Secret)
	}
	if bound.Node != nil {
		c.Kubernetes.Node = refTo(bound.Node)
	}
	audit.AddAuditAnnotation(ctx, serviceaccount.IssuedCredentialIDAuditAnnotationKey, tokenjwt.CredentialIDForJTI(c.ID))
	token, err = i.sign(c)
	return token, expires.Truncate(time.Second), err
}

// IssueLegacy signs the token for a Secret of type kubernetes.io/service-account-token. It never
// expires, and is valid as long as the Secret exists.
func (i *Issuer) IssueLegacy(sa *corev1.ServiceAccount, secret *corev1.Secret) (string, error) {
	return i.sign(claims{
		Issuer: LegacyIssuer, Subject: serviceaccount.MakeUsername(sa.Namespace, sa.Name),
		LegacyNamespace: sa.Namespace,
		LegacySecret:    secret.Name,
		LegacyName:      sa.Name,
		LegacyUID:       string(sa.UID),
	})
}

func (i *Issuer) sign(c claims) (string, error) {
	token := jwt.Signed(i.keys.Load().signer).Claims(c)
	if len(c.Audience) > 0 {
		// The library writes a single audience as a string. Upstream always writes a list, and others rely on that.
		token = token.Claims(map[string]any{"aud": []string(c.Audience)})
	}
	s, err := token.Serialize()
	if err != nil {
		return "", fmt.Errorf("sign token of %s: %w", c.Subject, err)
	}
	return s, nil
}

func refTo(o metav1.Object) *ref {
	return &ref{Name: o.GetName(), UID: string(o.GetUID())}
}

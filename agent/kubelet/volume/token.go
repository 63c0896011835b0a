package volume

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"
)

// Tokens requests service account tokens.
type Tokens interface {
	CreateToken(ctx context.Context, namespace, account string, req *authenticationv1.TokenRequest) (*authenticationv1.TokenRequest, error)
}

// ClientTokens returns a Tokens that uses the API server.
func ClientTokens(client kubernetes.Interface) Tokens { return clientTokens{client} }

type clientTokens struct{ client kubernetes.Interface }

func (c clientTokens) CreateToken(ctx context.Context, namespace, account string, req *authenticationv1.TokenRequest) (*authenticationv1.TokenRequest, error) {
	return c.client.CoreV1().ServiceAccounts(namespace).CreateToken(ctx, account, req, metav1.CreateOptions{})
}

const (
	// maxTokenAge is the maximum age of a token before it is renewed.
	maxTokenAge = 24 * time.Hour
	// tokenJitter spreads the renewals of pods that started together.
	tokenJitter = 10 * time.Second
	// SavedTokenSeconds is the lifetime that Tokens reports for a token that it has saved, because the
	// API server does not answer. The real one is unknown, because the clock may be wrong. With a short
	// one, a new token is requested soon.
	SavedTokenSeconds = 75
)

// tokenCache caches the pods' tokens. Ages are measured with the monotonic clock, because the wall
// clock of a small machine may be wrong.
type tokenCache struct {
	mu      sync.Mutex
	entries map[tokenKey]tokenEntry
}

type tokenKey struct {
	pod      types.UID
	audience string
	seconds  int64
}

type tokenEntry struct {
	token string
	renew time.Time
	saved bool
}

// token returns a token for the projection, and the time until it should be renewed, which is after
// 80% of its lifetime.
func (m *Manager) token(ctx context.Context, pod *corev1.Pod, t *corev1.ServiceAccountTokenProjection) (string, time.Duration, error) {
	seconds := ptr.Deref(t.ExpirationSeconds, int64(3600))
	key := tokenKey{pod.UID, t.Audience, seconds}
	m.tokens.mu.Lock()
	e, ok := m.tokens.entries[key]
	m.tokens.mu.Unlock()
	if left := time.Until(e.renew); ok && left > 0 {
		return e.token, left, nil
	}
	req := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		ExpirationSeconds: &seconds,
		BoundObjectRef:    &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID},
	}}
	if t.Audience != "" {
		req.Spec.Audiences = []string{t.Audience}
	}
	resp, err := m.cfg.Tokens.CreateToken(ctx, pod.Namespace, account(pod), req)
	if err != nil {
		if ok {
			// The old token is still valid for a while: use it and retry soon.
			return e.token, time.Minute, nil
		}
		return "", 0, fmt.Errorf("failed to fetch token: %w", err)
	}
	life := time.Duration(seconds) * time.Second
	if resp.Spec.ExpirationSeconds != nil {
		life = time.Duration(*resp.Spec.ExpirationSeconds) * time.Second
	}
	age := min(life*8/10, maxTokenAge) - rand.N(tokenJitter)
	m.tokens.mu.Lock()
	defer m.tokens.mu.Unlock()
	if m.tokens.entries == nil {
		m.tokens.entries = map[tokenKey]tokenEntry{}
	}
	m.tokens.entries[key] = tokenEntry{token: resp.Status.Token, renew: time.Now().Add(age), saved: life == SavedTokenSeconds*time.Second}
	return resp.Status.Token, age, nil
}

// ServerRecovered returns the pods whose tokens could not be renewed while the API server did not answer.
// The next SetUp requests new ones, because the old ones may have expired.
func (m *Manager) ServerRecovered() map[types.UID]bool {
	overdue := map[types.UID]bool{}
	m.tokens.mu.Lock()
	defer m.tokens.mu.Unlock()
	for key, e := range m.tokens.entries {
		if e.saved {
			e.renew = time.Time{}
			m.tokens.entries[key] = e
		}
		if time.Until(e.renew) <= 0 {
			overdue[key.pod] = true
		}
	}
	return overdue
}

// ExpireTokens makes the next SetUp request new tokens, because their key was replaced, or the wall clock has jumped:
// after a suspend, tokens may have expired before their time on the monotonic clock.
func (m *Manager) ExpireTokens() {
	m.tokens.mu.Lock()
	defer m.tokens.mu.Unlock()
	for key, e := range m.tokens.entries {
		e.renew = time.Time{}
		m.tokens.entries[key] = e
	}
}

func account(pod *corev1.Pod) string {
	return cmp.Or(pod.Spec.ServiceAccountName, "default")
}

// forget removes a pod's tokens.
func (t *tokenCache) forget(uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.entries, func(key tokenKey, _ tokenEntry) bool { return key.pod == uid })
}

package certificates

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/pki"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/reconcile"
)

// propagationDelay is the time that the nodes have to learn of a challenge. The leader cannot ask them, because they may be behind NAT.
const propagationDelay = time.Second

// proxySolver makes the ingress proxy of all nodes answer http-01 and tls-alpn-01.
type proxySolver struct{ *Issuer }

func challengeName(host string) string { return ingressconfig.SecretName("challenge", host) }

// Present implements acmez.Solver.
func (s proxySolver) Present(ctx context.Context, c acme.Challenge) error {
	host := c.Identifier.Value
	challenge := ingressconfig.Challenge{Host: host}
	if c.Type == acme.ChallengeTypeHTTP01 {
		challenge.Path, challenge.Response = c.HTTP01ResourcePath(), c.KeyAuthorization
	} else {
		cert, err := acmez.TLSALPN01ChallengeCert(c)
		if err != nil {
			return err
		}
		challenge.Certificate = pki.EncodeCertificates(cert.Certificate...)
		if challenge.Key, err = encodeKey(cert.PrivateKey); err != nil {
			return err
		}
	}
	secret := newSecret(challengeName(host), host)
	secret.Data = (&ingressconfig.Config{Challenges: []ingressconfig.Challenge{challenge}}).Encode()
	if err := s.CleanUp(ctx, c); err != nil { // after an earlier leader
		return err
	}
	_, err := s.Client.Create(ctx, secret, metav1.CreateOptions{})
	return err
}

// Wait implements acmez.Waiter.
func (s proxySolver) Wait(ctx context.Context, _ acme.Challenge) error {
	select {
	case <-s.Clock.After(propagationDelay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CleanUp implements acmez.Solver.
func (s proxySolver) CleanUp(ctx context.Context, c acme.Challenge) error {
	return reconcile.IgnoreNotFound(s.Client.Delete(ctx, challengeName(c.Identifier.Value), metav1.DeleteOptions{}))
}

// removeChallenge removes what an interrupted order has left.
func (i *Issuer) removeChallenge(ctx context.Context, host string) error {
	return i.remove(ctx, i.cached(challengeName(host)))
}

// webhookSolver solves dns-01 with the protocol of lego's provider httpreq, which several DNS servers and proxies implement.
type webhookSolver struct {
	url    string
	client *http.Client
}

// Present implements acmez.Solver.
func (s webhookSolver) Present(ctx context.Context, c acme.Challenge) error {
	return s.post(ctx, "present", c)
}

// CleanUp implements acmez.Solver.
func (s webhookSolver) CleanUp(ctx context.Context, c acme.Challenge) error {
	return s.post(ctx, "cleanup", c)
}

// post returns errors without the URL, because they end up in the events of tenants.
func (s webhookSolver) post(ctx context.Context, action string, c acme.Challenge) error {
	body, _ := json.Marshal(map[string]string{"fqdn": c.DNS01TXTRecordName() + ".", "value": c.DNS01KeyAuthorization()}) // plain data
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(s.url, "/")+"/"+action, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL of the DNS webhook is invalid")
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := s.client.Do(req)
	if err != nil {
		return fmt.Errorf("call the DNS webhook: %w", errors.Unwrap(err)) // always a *url.Error
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the DNS webhook responded to %s with %s", action, resp.Status)
	}
	return nil
}

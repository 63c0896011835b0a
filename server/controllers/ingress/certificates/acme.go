package certificates

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/keyutil"
	"k8s.io/client-go/util/retry"

	"skiff/internal/pki"
	"skiff/internal/protocol/ingressconfig"
	"skiff/internal/version"
	"skiff/server/controllers/reconcile"
)

// accountSecret has the key of the ACME account. Nodes cannot read it.
const accountSecret = ingressconfig.ServiceName + "-acme-account"

const (
	orderTimeout = 10 * time.Minute
	// The time after a failed order doubles from minBackoff to maxBackoff.
	minBackoff, maxBackoff = 2 * time.Minute, 8 * time.Hour
)

// account is the registration with the CA, which is made with the first order.
type account struct {
	mu     sync.Mutex
	client *acme.Client
	acme.Account
}

// reconcileACME orders a certificate if a host has none from the CA, or it is time to renew it.
func (i *Issuer) reconcileACME(ctx context.Context, host string) (reconcile.Result, error) {
	r, _ := i.request(host)
	if i.cached(ingressconfig.CertificateName(host)) == nil || !i.ACME.applies(host, r) {
		return reconcile.Result{}, nil
	}
	// A stale cache must not cause another order.
	secret, err := i.Client.Get(ctx, ingressconfig.CertificateName(host), metav1.GetOptions{})
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if due := i.nextOrder(secret); i.Clock.Now().Before(due) {
		return i.at(due), nil
	}
	data, orderErr := i.order(ctx, host)
	if ctx.Err() != nil {
		return reconcile.Result{}, ctx.Err()
	}
	if secret, err = i.record(ctx, host, data); err != nil {
		return reconcile.Result{RequeueAfter: minBackoff}, nil // not an error, whose backoff would be too short for the CA
	}
	if orderErr != nil {
		i.Events.Eventf(&r.Object, corev1.EventTypeWarning, "CertificateFailed", "Cannot get a certificate for %s with ACME, and will try again: %v", host, orderErr)
	} else {
		i.Events.Eventf(&r.Object, corev1.EventTypeNormal, "CertificateIssued", "%s received a certificate from %s", host, i.ACME.Server)
	}
	return i.at(i.nextOrder(secret)), nil
}

// Failures returns an event for each host whose last order has failed.
func (i *Issuer) Failures() (list []corev1.Event) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, host := range slices.Sorted(maps.Keys(i.requests)) {
		if r, s := i.requests[host], i.cached(ingressconfig.CertificateName(host)); s != nil && s.Annotations[failuresAnnotation] != "" && i.ACME.applies(host, &r) {
			list = append(list, corev1.Event{InvolvedObject: r.Object, Reason: "CertificateFailed", Message: "the last order for " + host + " has failed; the next one's event says why"})
		}
	}
	return list
}

// nextOrder returns when a certificate has to be ordered for a host's Secret.
func (i *Issuer) nextOrder(secret *corev1.Secret) time.Time {
	failures, _ := strconv.Atoi(secret.Annotations[failuresAnnotation])
	if failed, err := time.Parse(time.RFC3339, secret.Annotations[failedAnnotation]); err == nil && failures > 0 && !failed.After(i.Clock.Now()) {
		return failed.Add(min(minBackoff<<min(failures-1, 16), maxBackoff))
	}
	if leaf := leafOf(secret); leaf != nil && secret.Annotations[acmeAnnotation] == i.ACME.Server {
		// The minimum is for a wrong clock, by which each new certificate would be due at once.
		ordered, _ := time.Parse(time.RFC3339, secret.Annotations[orderedAnnotation])
		if earliest := ordered.Add(min(maxBackoff, renewalTime(leaf).Sub(leaf.NotBefore))); earliest.After(renewalTime(leaf)) && !ordered.After(i.Clock.Now()) {
			return earliest
		}
		return renewalTime(leaf)
	}
	return time.Time{}
}

// record stores the result of an order, which has failed if data is nil.
func (i *Issuer) record(ctx context.Context, host string, data map[string][]byte) (secret *corev1.Secret, err error) {
	err = retry.OnError(retry.DefaultBackoff, func(error) bool { return ctx.Err() == nil }, func() error {
		if secret, err = i.Client.Get(ctx, ingressconfig.CertificateName(host), metav1.GetOptions{}); err != nil {
			return err
		}
		now := i.Clock.Now().UTC().Format(time.RFC3339)
		if data != nil {
			secret.Data, secret.Annotations = data, map[string]string{hostAnnotation: host, acmeAnnotation: i.ACME.Server, orderedAnnotation: now}
		} else {
			failures, _ := strconv.Atoi(secret.Annotations[failuresAnnotation])
			metav1.SetMetaDataAnnotation(&secret.ObjectMeta, failuresAnnotation, strconv.Itoa(failures+1))
			metav1.SetMetaDataAnnotation(&secret.ObjectMeta, failedAnnotation, now)
		}
		secret, err = i.Client.Update(ctx, secret, metav1.UpdateOptions{})
		return err
	})
	return secret, err
}

// order returns the data of a TLS Secret, or nil with an error.
func (i *Issuer) order(ctx context.Context, host string) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	client, account, err := i.register(ctx)
	if err != nil {
		return nil, fmt.Errorf("register the account: %w", err)
	}
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	solvers := map[string]acmez.Solver{acme.ChallengeTypeHTTP01: proxySolver{i}, acme.ChallengeTypeTLSALPN01: proxySolver{i}}
	if i.ACME.DNSWebhook != "" {
		solvers = map[string]acmez.Solver{acme.ChallengeTypeDNS01: webhookSolver{i.ACME.DNSWebhook, client.HTTPClient}}
	}
	chains, err := (&acmez.Client{Client: client, ChallengeSolvers: solvers}).ObtainCertificateForSANs(ctx, account, key, []string{host})
	if err != nil || len(chains) == 0 {
		i.forgetAccount() // the CA may have lost it
		return nil, cmp.Or(err, errors.New("the CA sent no certificate"))
	}
	data, err := encodePair(chains[0].ChainPEM, key)
	if err == nil {
		_, err = tls.X509KeyPair(data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey])
	}
	if err != nil {
		return nil, fmt.Errorf("the CA sent an invalid certificate: %w", err)
	}
	return data, nil
}

// register returns the account. A CA responds with the existing one if it knows the key.
func (i *Issuer) register(ctx context.Context) (*acme.Client, acme.Account, error) {
	a := &i.account
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.client != nil {
		return a.client, a.Account, nil
	}
	key, err := i.accountKey(ctx)
	if err != nil {
		return nil, acme.Account{}, err
	}
	client := &acme.Client{Directory: i.ACME.Server, HTTPClient: i.ACME.httpClient(), UserAgent: "skiff/" + version.Skiff}
	if a.Account, err = client.NewAccount(ctx, acme.Account{Contact: []string{"mailto:" + i.ACME.Email}, TermsOfServiceAgreed: true, PrivateKey: key}); err == nil {
		a.client = client
	}
	return a.client, a.Account, err
}

func (i *Issuer) forgetAccount() {
	i.account.mu.Lock()
	defer i.account.mu.Unlock()
	i.account.client = nil
}

func (i *Issuer) accountKey(ctx context.Context) (crypto.Signer, error) {
	secret, err := i.getOrCreate(ctx, accountSecret, corev1.SecretTypeOpaque, func() (map[string][]byte, error) {
		key, err := pki.NewKey()
		if err != nil {
			return nil, err
		}
		encoded, err := encodeKey(key)
		return map[string][]byte{corev1.TLSPrivateKeyKey: encoded}, err
	})
	if err != nil {
		return nil, err
	}
	key, _ := keyutil.ParsePrivateKeyPEM(secret.Data[corev1.TLSPrivateKeyKey])
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, fmt.Errorf("the Secret %s/%s has no private key: delete it to get a new account", ingressconfig.Namespace, accountSecret)
}

package certificates

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/pki"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/reconcile"
)

// CASecret is the TLS Secret with the CA for hosts. It is created when it is first needed, and users can replace it. It is
// not one of the CAs of the API, so trusting it in a browser has no effect on them.
const CASecret = ingressconfig.ServiceName + "-ca"

const (
	lifetime = 90 * 24 * time.Hour
	// backdate allows for clients whose clocks are behind.
	backdate = 24 * time.Hour
)

// reconcileOwn makes sure that a host has a valid certificate, and removes those that are no longer needed.
func (i *Issuer) reconcileOwn(ctx context.Context, host string) (reconcile.Result, error) {
	r, known := i.request(host)
	if !known {
		return reconcile.Result{}, nil
	}
	if !i.ACME.applies(host, r) {
		if err := i.removeChallenge(ctx, host); err != nil {
			return reconcile.Result{}, err
		}
	}
	secret, now := i.cached(ingressconfig.CertificateName(host)), i.Clock.Now()
	leaf := leafOf(secret)
	// A certificate from ACME stays even if it is not needed, because CAs limit how often they issue the same one.
	if leaf != nil && secret.Annotations[acmeAnnotation] != "" && now.Before(leaf.NotAfter) && (r == nil || i.ACME.applies(host, r) || now.Before(renewalTime(leaf))) {
		return i.at(leaf.NotAfter), nil
	}
	if r == nil {
		return reconcile.Result{}, i.remove(ctx, secret)
	}
	ca, err := i.authority(ctx)
	if errors.Is(err, errInvalidCA) {
		i.Events.Eventf(&r.Object, corev1.EventTypeWarning, "CertificateFailed", "Cannot issue a certificate for %s: %v", host, err)
		return reconcile.Result{}, nil
	} else if err != nil {
		return reconcile.Result{}, err
	}
	unset := now.Before(ca.Leaf.NotBefore) // nobody would accept a certificate of that time
	if leaf != nil && now.Before(renewalTime(leaf)) && (unset || !now.Before(leaf.NotBefore)) && leaf.CheckSignatureFrom(ca.Leaf) == nil {
		return i.at(renewalTime(leaf)), nil
	}
	return reconcile.Result{}, i.issue(ctx, host, r, ca, secret)
}

// issue replaces the certificate in a Secret, or creates the Secret if it is nil.
func (i *Issuer) issue(ctx context.Context, host string, r *Request, ca *tls.Certificate, secret *corev1.Secret) error {
	now := i.Clock.Now()
	data, err := sign(&x509.Certificate{
		DNSNames: []string{host}, NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, ca)
	if err != nil {
		return fmt.Errorf("issue a certificate for %s: %w", host, err)
	}
	if secret != nil {
		secret = secret.DeepCopy()
		secret.Data = data
		delete(secret.Annotations, acmeAnnotation)
		_, err = i.Client.Update(ctx, secret, metav1.UpdateOptions{})
		return err
	}
	secret = newSecret(ingressconfig.CertificateName(host), host)
	secret.Data = data
	if _, err = i.Client.Create(ctx, secret, metav1.CreateOptions{}); apierrors.IsAlreadyExists(err) {
		return nil // the cache is stale; its update triggers the controller
	} else if err == nil && !i.ACME.applies(host, r) {
		i.Events.Eventf(&r.Object, corev1.EventTypeNormal, "CertificateIssued",
			"%s gets a certificate from the cluster's own CA (%s/%s), because it has no TLS Secret that covers this host%s", host, ingressconfig.Namespace, CASecret, i.ACME.obstacle(host, r))
	}
	return err
}

func (i *Issuer) remove(ctx context.Context, secret *corev1.Secret) error {
	if secret == nil {
		return nil
	}
	return reconcile.IgnoreNotFound(i.Client.Delete(ctx, secret.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &secret.ResourceVersion}}))
}

var errInvalidCA = fmt.Errorf("the Secret %s/%s does not contain a CA with its key", ingressconfig.Namespace, CASecret)

// authority returns the CA, and creates it if there is none.
func (i *Issuer) authority(ctx context.Context) (*tls.Certificate, error) {
	secret := i.cached(CASecret)
	if secret == nil {
		var err error
		if secret, err = i.getOrCreate(ctx, CASecret, corev1.SecretTypeTLS, newAuthority); err != nil {
			return nil, err
		}
	}
	ca, err := tls.X509KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
	if err != nil || !ca.Leaf.IsCA || ca.Leaf.KeyUsage != 0 && ca.Leaf.KeyUsage&x509.KeyUsageCertSign == 0 {
		return nil, errInvalidCA
	}
	return &ca, nil
}

func (i *Issuer) getOrCreate(ctx context.Context, name string, kind corev1.SecretType, generate func() (map[string][]byte, error)) (*corev1.Secret, error) {
	secret, err := i.Client.Get(ctx, name, metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		return secret, err
	}
	data, err := generate()
	if err != nil {
		return nil, err
	}
	return i.Client.Create(ctx, &corev1.Secret{Name: name, Type: kind, Data: data}, metav1.CreateOptions{})
}

// newAuthority returns a CA whose validity does not depend on the clock, which may be wrong at the first start. Its name
// is unique, because browsers confuse CAs with the same one.
func newAuthority() (map[string][]byte, error) {
	return sign(&x509.Certificate{
		Subject:   pkix.Name{CommonName: authorityName + rand.Text()[:8]},
		NotBefore: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, nil)
}

// sign returns the data of a TLS Secret with a new key. Without a CA, the certificate is self-signed.
func sign(template *x509.Certificate, ca *tls.Certificate) (map[string][]byte, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return nil, err
	}
	return encodePair(pki.EncodeCertificates(append([][]byte{der}, ca.Certificate...)...), key)
}

func encodeKey(key crypto.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

func encodePair(chain []byte, key crypto.PrivateKey) (map[string][]byte, error) {
	encoded, err := encodeKey(key)
	return map[string][]byte{corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: encoded}, err
}

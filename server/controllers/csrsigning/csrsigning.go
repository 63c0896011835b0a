// Package csrsigning signs approved certificate requests for Kubernetes' built-in signers, and
// deletes old requests.
package csrsigning

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/csr"
)

// legacySigner signs any approved request without further checks.
const legacySigner = "kubernetes.io/legacy-unknown"

// maxLife is the maximum validity of a certificate, upstream's default for
// --cluster-signing-duration.
const maxLife = 365 * 24 * time.Hour

// Signer signs a certificate for a public key. pki.Authority implements it.
type Signer interface {
	// Sign sets the serial number, the issuer, and the validity, which begins at tmpl.NotBefore if that is set, and returns the certificate in DER form.
	Sign(tmpl *x509.Certificate, pub crypto.PublicKey, now time.Time, life time.Duration) ([]byte, error)
}

// Config contains the signers.
type Config struct {
	// Client signs client certificates for the API server, Serving signs the kubelets' serving
	// certificates.
	Client, Serving Signer
}

// New returns the controller. Its keys are the requests' names.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock, cfg Config) reconcile.Controller {
	r := &reconciler{Config: cfg, client: client, clock: clk}
	c := csr.NewController("certificate-signing", f.CertificateSigningRequests(), r.reconcile)
	c.Workers = 2
	return c
}

type reconciler struct {
	Config
	client kubernetes.Interface
	clock  clock.PassiveClock
}

func (r *reconciler) reconcile(ctx context.Context, cached *certificatesv1.CertificateSigningRequest) (reconcile.Result, error) {
	left, ok := r.expires(cached)
	if ok && left <= 0 {
		err := r.client.CertificatesV1().CertificateSigningRequests().Delete(ctx, cached.Name, *metav1.NewPreconditionDeleteOptions(string(cached.UID)))
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	var err error
	if csr.HasCondition(cached, certificatesv1.CertificateApproved) && len(cached.Status.Certificate) == 0 && cached.DeletionTimestamp == nil &&
		!csr.HasCondition(cached, certificatesv1.CertificateDenied) && !csr.HasCondition(cached, certificatesv1.CertificateFailed) {
		err = r.sign(ctx, cached.DeepCopy())
	}
	return reconcile.Result{RequeueAfter: max(left, 0)}, err
}

// sign issues the certificate for an approved request. If the request violates the signer's rules,
// sign marks it as failed.
func (r *reconciler) sign(ctx context.Context, request *certificatesv1.CertificateSigningRequest) error {
	signer, check := r.signer(request.Spec.SignerName)
	if signer == nil {
		return nil
	}
	req, err := csr.Parse(request)
	if err != nil {
		return fmt.Errorf("unable to parse csr %q: %w", request.Name, err)
	}
	if err := check(req, request.Spec.Usages); err != nil {
		csr.AddCondition(request, certificatesv1.CertificateFailed, "SignerValidationFailure", err.Error(), r.clock.Now())
	} else {
		life := maxLife
		if s := request.Spec.ExpirationSeconds; s != nil {
			life = min(life, max(time.Duration(*s)*time.Second, 10*time.Minute))
		}
		usage, ext := usages(request.Spec.Usages)
		begin := r.clock.Now().Add(-backdate)
		if isForNode(request.Spec.SignerName) {
			begin = time.Time{} // a node's clock may be behind by decades
		}
		der, err := signer.Sign(&x509.Certificate{
			Subject: req.Subject, DNSNames: req.DNSNames, IPAddresses: req.IPAddresses, EmailAddresses: req.EmailAddresses, URIs: req.URIs,
			KeyUsage: usage, ExtKeyUsage: ext, NotBefore: begin,
		}, req.PublicKey, r.clock.Now(), life)
		if err != nil {
			return fmt.Errorf("error auto signing csr: %w", err)
		}
		request.Status.Certificate = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	if _, err := r.client.CertificatesV1().CertificateSigningRequests().UpdateStatus(ctx, request, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("error updating signature for csr: %w", err)
	}
	return nil
}

// backdate is how much earlier than now a certificate becomes valid, for clients whose clocks are a little
// behind.
const backdate = 5 * time.Minute

func isForNode(signer string) bool {
	return signer == certificatesv1.KubeAPIServerClientKubeletSignerName || signer == certificatesv1.KubeletServingSignerName
}

type rule func(*x509.CertificateRequest, []certificatesv1.KeyUsage) error

func (r *reconciler) signer(name string) (Signer, rule) {
	switch name {
	case certificatesv1.KubeAPIServerClientKubeletSignerName:
		return r.Client, csr.ValidateKubeletClient
	case certificatesv1.KubeAPIServerClientSignerName:
		return r.Client, validateClient
	case certificatesv1.KubeletServingSignerName:
		return r.Serving, csr.ValidateKubeletServing
	case legacySigner:
		return r.Client, func(*x509.CertificateRequest, []certificatesv1.KeyUsage) error { return nil }
	}
	return nil, nil
}

// expires returns the time left until the request is deleted.
func (r *reconciler) expires(request *certificatesv1.CertificateSigningRequest) (time.Duration, bool) {
	now := r.clock.Now()
	if len(request.Status.Conditions) == 0 {
		return request.CreationTimestamp.Add(24 * time.Hour).Sub(now), true
	}
	var first time.Duration
	found := false
	for _, c := range request.Status.Conditions {
		at := c.LastUpdateTime.Time
		if at.IsZero() {
			at = request.CreationTimestamp.Time
		}
		if left := at.Add(time.Hour).Sub(now); !found || left < first {
			first, found = left, true
		}
	}
	return first, found
}

package join

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	certificatesclient "k8s.io/client-go/kubernetes/typed/certificates/v1"
	"k8s.io/client-go/util/cert"
)

const (
	nodesGroup = "system:nodes"
	nodePrefix = "system:node:"
	// answerTimeout is how long to wait for the response to one request before sending another.
	answerTimeout = time.Minute
)

// certificateRequest describes a certificate that the node requests.
type certificateRequest struct {
	node   string
	signer string
	usage  certificatesv1.KeyUsage
	ips    []netip.Addr // only in serving certificates
}

// clientRequest returns the request for the node's client certificate.
func clientRequest(node string) certificateRequest {
	return certificateRequest{node: node, signer: certificatesv1.KubeAPIServerClientKubeletSignerName, usage: certificatesv1.UsageClientAuth}
}

// servingRequest returns the request for the serving certificate of the node's API.
func servingRequest(node string, ips []netip.Addr) certificateRequest {
	return certificateRequest{node: node, signer: certificatesv1.KubeletServingSignerName, usage: certificatesv1.UsageServerAuth, ips: ips}
}

// object returns the request as an API object. Its signature proves possession of the key.
func (c certificateRequest) object(key *ecdsa.PrivateKey) (*certificatesv1.CertificateSigningRequest, error) {
	tmpl := &x509.CertificateRequest{Subject: pkix.Name{CommonName: nodePrefix + c.node, Organization: []string{nodesGroup}}}
	if c.usage == certificatesv1.UsageServerAuth {
		tmpl.DNSNames = []string{c.node, "localhost"}
		tmpl.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
		for _, ip := range c.ips {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip.AsSlice())
		}
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, tmpl, key)
	if err != nil {
		return nil, fmt.Errorf("create a certificate request: %w", err)
	}
	return &certificatesv1.CertificateSigningRequest{
		GenerateName: "csr-",
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request:    pem.EncodeToMemory(&pem.Block{Type: cert.CertificateRequestBlockType, Bytes: der}),
			SignerName: c.signer,
			Usages:     []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, c.usage},
		},
	}, nil
}

// submit requests the certificate and waits until it is issued or denied.
func (c certificateRequest) submit(ctx context.Context, client kubernetes.Interface, key *ecdsa.PrivateKey) (chain []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	object, err := c.object(key)
	if err != nil {
		return nil, err
	}
	requests := client.CertificatesV1().CertificateSigningRequests()
	csr, err := requests.Create(ctx, object, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("request a certificate: %w", err)
	}
	for {
		chain, err := outcome(csr)
		if err != nil || chain != nil {
			return chain, err
		}
		if csr, err = waitForChange(ctx, requests, csr); err != nil {
			return nil, fmt.Errorf("wait for the certificate (request %s): %w", csr.Name, err)
		}
	}
}

// waitForChange waits until the request changes.
func waitForChange(ctx context.Context, requests certificatesclient.CertificateSigningRequestInterface, csr *certificatesv1.CertificateSigningRequest) (*certificatesv1.CertificateSigningRequest, error) {
	w, err := requests.Watch(ctx, metav1.ListOptions{
		FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, csr.Name).String(), ResourceVersion: csr.ResourceVersion,
	})
	if err != nil {
		return csr, err
	}
	defer w.Stop()
	select {
	case <-ctx.Done():
		return csr, errors.New("it has not been approved or denied yet, see `kubectl get csr`")
	case event, ok := <-w.ResultChan():
		if !ok {
			// Watches expire: read the request, and let the caller continue from there.
			now, err := requests.Get(ctx, csr.Name, metav1.GetOptions{})
			if err != nil {
				return csr, err
			}
			return now, nil
		}
		if event.Type == watch.Deleted {
			return csr, errors.New("it was deleted")
		}
		if now, ok := event.Object.(*certificatesv1.CertificateSigningRequest); ok {
			return now, nil
		}
		return csr, apierrors.FromObject(event.Object)
	}
}

// outcome returns the certificate, the reason for its rejection, or neither if the request is
// pending.
func outcome(csr *certificatesv1.CertificateSigningRequest) ([]byte, error) {
	for _, c := range csr.Status.Conditions {
		switch c.Type {
		case certificatesv1.CertificateDenied:
			return nil, refused("the server denied this node a certificate (%s): %s", c.Reason, oneLine(c.Message))
		case certificatesv1.CertificateFailed:
			return nil, fmt.Errorf("the server could not sign the node's certificate (%s): %s", c.Reason, oneLine(c.Message))
		}
	}
	if len(csr.Status.Certificate) > 0 {
		return csr.Status.Certificate, nil
	}
	return nil, nil
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

package e2e

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

// signer is the CA of the signer example.com/pods.
type signer struct {
	key ed25519.PrivateKey
	ca  *x509.Certificate
}

func encodeCertificate(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// newSigner creates a CA and publishes it in a ClusterTrustBundle.
func newSigner(t *testing.T, client kubernetes.Interface, name string) signer {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil) // it cannot fail
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, public, key)
	if err == nil {
		_, err = client.CertificatesV1().ClusterTrustBundles().Create(t.Context(), &certificatesv1.ClusterTrustBundle{
			Name: "example.com:pods:" + name,
			Spec: certificatesv1.ClusterTrustBundleSpec{SignerName: "example.com/pods", TrustBundle: encodeCertificate(der)},
		}, metav1.CreateOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return signer{key, ca}
}

// answer waits for a new request, and issues its certificate.
func (s signer) answer(t *testing.T, client kubernetes.Interface) (r *certificatesv1.PodCertificateRequest) {
	t.Helper()
	requests := client.CertificatesV1().PodCertificateRequests("default")
	eventually(t, "a request is answered", func() error {
		list, err := requests.List(t.Context(), metav1.ListOptions{})
		for i := range list.Items {
			if r = &list.Items[i]; len(r.Status.Conditions) == 0 {
				if err = s.sign(r); err == nil {
					_, err = requests.UpdateStatus(t.Context(), r, metav1.UpdateOptions{})
				}
				return err
			}
		}
		return fmt.Errorf("there is no new request: %v", err)
	})
	return r
}

func (s signer) sign(r *certificatesv1.PodCertificateRequest) error {
	stub, err := x509.ParseCertificateRequest(r.Spec.StubPKCS10Request)
	if err != nil {
		return err
	}
	begin := time.Now().Add(-4 * time.Minute).Truncate(time.Second)
	leaf := &x509.Certificate{DNSNames: []string{r.Spec.PodName}, NotBefore: begin, NotAfter: begin.Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, leaf, s.ca, stub.PublicKey, s.key)
	r.Status = certificatesv1.PodCertificateRequestStatus{
		Conditions:       []metav1.Condition{{Type: "Issued", Status: metav1.ConditionTrue, Reason: "Signed", LastTransitionTime: metav1.Now()}},
		CertificateChain: encodeCertificate(der),
		NotBefore:        &metav1.Time{Time: begin}, NotAfter: &metav1.Time{Time: leaf.NotAfter}, BeginRefreshAt: &metav1.Time{Time: begin.Add(10 * time.Minute)},
	}
	return err
}

// hasCertificateOf returns an error unless the pod has a key with a certificate of the signer, and trusts it.
func hasCertificateOf(server *host.Host, s signer) error {
	r := server.Run("kubectl", "exec", "signed", "--", "sh", "-c", "cat /identity/bundle.pem; cat /identity/roots.pem >&2")
	pair, err := tls.X509KeyPair([]byte(r.Stdout), []byte(r.Stdout))
	if err != nil {
		return fmt.Errorf("%w: %s", err, r.Stderr)
	}
	if got := pair.Leaf.Issuer.CommonName; got != s.ca.Subject.CommonName {
		return fmt.Errorf("the certificate is from %s", got)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.Stderr))
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "signed"})
	return err
}

// testPodCertificates runs a pod with a certificate on the node two. The API does not let a signer ask
// for a renewal within five minutes, so a restart of the node causes one, unless E2E_RENEWAL is set.
func testPodCertificates(t *testing.T, c *cluster, two *host.Host) {
	first := newSigner(t, c.client, "first")
	manifest, err := filepath.Abs("testdata/extensions/signed.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c.node.Kubectl("apply", "-f", manifest)
	request := first.answer(t, c.client)
	eventually(t, "the pod has its certificate", func() error { return hasCertificateOf(c.node, first) })
	refuseRequests(t, c.node, request)

	second := newSigner(t, c.client, "second")
	if os.Getenv("E2E_RENEWAL") != "" {
		time.Sleep(time.Until(request.Status.BeginRefreshAt.Add(30 * time.Second)))
	} else {
		two.Stop()
		two.ResumeAgent(c.agentFlags...)
	}
	eventually(t, "the pod keeps its certificate while it has no new one", func() error { return hasCertificateOf(c.node, first) })
	second.answer(t, c.client)
	eventually(t, "the pod has a new certificate", func() error { return hasCertificateOf(c.node, second) })
}

// refuseRequests sends what nodes must not send, based on a genuine request of the node two.
func refuseRequests(t *testing.T, server *host.Host, genuine *certificatesv1.PodCertificateRequest) {
	type spec = certificatesv1.PodCertificateRequestSpec
	as := func(node string) kubernetes.Interface {
		config := server.RESTConfig()
		config.Impersonate = rest.ImpersonationConfig{UserName: "system:node:" + node, Groups: []string{"system:nodes"}}
		return kubernetes.NewForConfigOrDie(config)
	}
	ctx, own, other := context.Background(), as("two").CertificatesV1().PodCertificateRequests("default"), as("box").CertificatesV1().PodCertificateRequests("default")
	changed := func(change func(*spec)) *certificatesv1.PodCertificateRequest {
		r := &certificatesv1.PodCertificateRequest{Name: "forged", Spec: genuine.Spec}
		change(&r.Spec)
		return r
	}
	box, err := as("box").CoreV1().Nodes().Get(ctx, "box", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	only := func(_ any, err error) error { return err }
	for want, err := range map[string]error{
		"not the requesting node":         only(other.Create(ctx, changed(func(*spec) {}), metav1.CreateOptions{})),
		"is not running on node":          only(other.Create(ctx, changed(func(s *spec) { s.NodeName, s.NodeUID = "box", box.UID }), metav1.CreateOptions{})),
		"does not mount a podCertificate": only(own.Create(ctx, changed(func(s *spec) { s.SignerName = "example.com/other" }), metav1.CreateOptions{})),
		"contains serviceAccountName":     only(own.Create(ctx, changed(func(s *spec) { s.ServiceAccountName = "admin" }), metav1.CreateOptions{})),
		"podcertificaterequests/status":   only(own.UpdateStatus(ctx, genuine, metav1.UpdateOptions{})),
		"no relationship found":           only(other.Get(ctx, genuine.Name, metav1.GetOptions{})),
		"with nodeName field selector":    only(other.List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=two"})),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

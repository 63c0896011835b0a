package seed_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"math/big"
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	authenticationv1 "k8s.io/api/authentication/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/keyutil"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
)

// pair is a certificate with its key. chain has it, and those of its issuers.
type pair struct {
	cert  *x509.Certificate
	key   crypto.Signer
	chain []byte
}

// issue returns a certificate for key, which is self-signed if p is nil.
func (p *pair) issue(key crypto.Signer, isCA bool, name string, groups ...string) *pair {
	next := &pair{key: key, cert: &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name, Organization: groups}, DNSNames: []string{"kubernetes"}, NotAfter: time.Now().Add(time.Hour),
		IsCA: isCA, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}}
	if p == nil {
		p = next
	}
	der := must(x509.CreateCertificate(rand.Reader, next.cert, p.cert, key.Public(), p.key))
	next.cert, next.chain = must(x509.ParseCertificate(der)), slices.Concat(pki.EncodeCertificates(der), p.chain)
	return next
}

func (p *pair) keyPEM() []byte { return must(keyutil.MarshalPrivateKeyToPEM(p.key)) }

// oldCluster has CAs below a root and an intermediate, as the script for custom CAs of k3s makes them.
type oldCluster struct {
	pki.Heritage
	root, server, client *pair
	accountKey           *rsa.PrivateKey
}

func newOldCluster() *oldCluster {
	c := &oldCluster{root: (*pair)(nil).issue(must(pki.NewKey()), true, "root"), accountKey: must(rsa.GenerateKey(rand.Reader, 2048))}
	intermediate := c.root.issue(must(pki.NewKey()), true, "intermediate")
	c.server, c.client = intermediate.issue(c.accountKey, true, "k3s-server-ca"), intermediate.issue(must(pki.NewKey()), true, "k3s-client-ca")
	c.Heritage = pki.Heritage{
		ServerCA: c.server.chain, ServerCAKey: c.server.keyPEM(), ClientCA: c.client.chain, ClientCAKey: c.client.keyPEM(),
		AccountKeys: must(keyutil.MarshalPrivateKeyToPEM(c.accountKey)),
	}
	return c
}

func (c *oldCluster) with(host string, user *pair) *rest.Config {
	return &rest.Config{Host: host, CAData: c.root.chain, CertData: user.chain, KeyData: user.keyPEM()}
}

func (c *oldCluster) kubeconfig(host, name string, groups ...string) *rest.Config {
	return c.with(host, c.client.issue(must(pki.NewKey()), false, name, groups...))
}

// withToken returns the configuration of a client with a token of the account a/robot.
func (c *oldCluster) withToken(host string) *rest.Config {
	id := sha256.Sum256(must(x509.MarshalPKIXPublicKey(c.accountKey.Public())))
	key := jose.JSONWebKey{Key: c.accountKey, KeyID: base64.RawURLEncoding.EncodeToString(id[:])}
	const issuer = "https://kubernetes.default.svc.cluster.local"
	token := must(jwt.Signed(must(jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil))).Claims(map[string]any{
		"iss": issuer, "aud": []string{issuer, "k3s"}, "sub": "system:serviceaccount:a:robot", "exp": time.Now().Add(time.Hour).Unix(),
		"kubernetes.io": map[string]any{"namespace": "a", "serviceaccount": map[string]any{"name": "robot", "uid": "ServiceAccount/robot"}},
	}).Serialize())
	return &rest.Config{Host: host, BearerToken: token, CAData: c.server.chain}
}

func checkCredentials(t *testing.T, old *oldCluster, host, dataDir string) {
	newKey := func() crypto.Signer { return must(pki.NewKey()) }
	for name, c := range map[string]struct {
		config   *rest.Config
		accepted bool
	}{
		"user":           {old.kubeconfig(host, "alice", "family"), true},
		"token":          {old.withToken(host), true},
		"kubelet":        {old.kubeconfig(host, "system:node:two", "system:nodes"), false},
		"kube-proxy":     {old.kubeconfig(host, "system:kube-proxy"), false},
		"k3s-controller": {old.kubeconfig(host, "system:k3s-controller"), false},
		"supervisor":     {old.kubeconfig(host, "system:k3s-supervisor", "system:masters"), false},
		"sibling CA":     {old.with(host, old.server.issue(newKey(), false, "mallory", "system:masters")), false},
		"CA below":       {old.with(host, old.client.issue(newKey(), true, "below").issue(newKey(), false, "system:kube-proxy")), false},
	} {
		_, err := kubernetes.NewForConfigOrDie(c.config).AuthenticationV1().SelfSubjectReviews().Create(t.Context(), &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
		if c.accepted && err != nil || !c.accepted && !apierrors.IsUnauthorized(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	p := must(pki.Open(pki.Config{Dir: datadir.PKI(dataDir)}))
	kubelet := old.server.issue(newKey(), false, "two")
	for what, ca := range map[string]*pki.Authority{"server": p.Server, "peer": p.Peer, "node": p.Kubelet, "front proxy": p.FrontProxy} {
		if _, err := kubelet.cert.Verify(x509.VerifyOptions{Roots: ca.Pool()}); err == nil {
			t.Errorf("the serving certificate of an old node passes for a %s", what)
		}
	}
	// A rotation ends the heritage.
	if err := p.ReplaceShared(must(pki.Retire(must(p.NewRotation()).Signing, time.Time{}))); err != nil {
		t.Fatal(err)
	}
	if _, err := old.client.issue(newKey(), false, "alice").cert.Verify(x509.VerifyOptions{Roots: p.Client.Pool()}); err == nil || len(p.AccountKeys().Others) > 0 {
		t.Error("old credentials are valid after a rotation")
	}
}

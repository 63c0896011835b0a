package join

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/cert"

	"skiff/internal/kube/apiclient"
	"skiff/internal/pki"
)

// IsOwnCluster reports whether the token is for the cluster of a box, even if its CAs were replaced since or
// restored to earlier ones. cfg.Dir is the node's directory, and serverDir has the CAs of a server; either
// may be missing or damaged. It returns an error if the server does not answer, or has not the token's CA.
func IsOwnCluster(ctx context.Context, cfg Config, serverDir string) (bool, error) {
	server, err := hostPort(cfg.Server)
	if err != nil {
		return false, err
	}
	certs, err := fetchAuthorities(ctx, cfg.Dial, server, &serverClock{})
	if err != nil && !isRefusal(err) {
		err = fmt.Errorf("%s is not responding (%w): start it, or correct --server", cfg.Server, err)
	}
	if err == nil {
		_, err = matchToken(certs, server, cfg.Token)
	}
	if err != nil {
		return false, err
	}
	ofNode, _ := cert.CertsFromFile(nodeDir{cfg.Dir}.file(authorityFile))
	ofServer, _ := cert.CertsFromFile(pki.ServerCAFile(serverDir))
	former := slices.Concat(pki.ReadFormerHashes(cfg.Dir), pki.ReadFormerHashes(serverDir))
	return slices.Contains(former, cfg.Token.Hash) || succeeds(cfg.Token, certs, slices.Concat(ofNode, ofServer)), nil
}

// CheckToken returns an error unless the server accepts the token for agents. It changes nothing.
func CheckToken(ctx context.Context, cfg Config) error {
	server, err := hostPort(cfg.Server)
	if err != nil {
		return err
	}
	clock := &serverClock{}
	authority, err := fetchAuthority(ctx, cfg.Dial, server, cfg.Token, clock)
	if err != nil {
		return err
	}
	l := newServerTransport("", cfg.Dial, poolOf([]*x509.Certificate{authority}), func() *tls.Certificate { return nil }, clock, server)
	defer l.close()
	c := apiclient.Remote("https://"+apiServerName, rest.TLSClientConfig{})
	c.Transport, c.BearerToken = l, cfg.Token.ID+"."+cfg.Token.Secret
	clients, err := kubernetes.NewForConfig(c)
	if err != nil {
		return err
	}
	switch err := clients.Discovery().RESTClient().Get().AbsPath("/api").Do(ctx).Error(); {
	case apierrors.IsUnauthorized(err):
		return refusedToken(cfg.Token)
	case err != nil && !apierrors.IsForbidden(err):
		return foreignCertificate(server, err)
	}
	return nil
}

// PublicKey returns the public key, in DER form, of the node with the directory dir. If the node has
// none, it creates one if create is set, and otherwise returns nil.
func PublicKey(dir string, create bool) ([]byte, error) {
	k := nodeDir{dir}
	if _, err := os.Stat(k.file(keyFile)); !create && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	key, err := k.key()
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(&key.PublicKey)
}

// Again joins the cluster with the token, as the node with the directory cfg.Dir, and writes the node's
// new identity to the directory staged. The node keeps its key.
func Again(ctx context.Context, cfg Config, staged string) error {
	from := nodeDir{cfg.Dir}
	if _, err := from.key(); err != nil {
		return err
	}
	key, err := os.ReadFile(from.file(keyFile))
	if err == nil {
		err = os.MkdirAll(staged, 0o700)
	}
	if err == nil {
		err = nodeDir{staged}.write(keyFile, key, 0o600)
	}
	if err != nil {
		return err
	}
	anew := cfg
	anew.Dir = staged
	m, err := Join(ctx, anew)
	if isRefusal(err) && claimName(ctx, cfg) == nil {
		m, err = Join(ctx, anew)
	}
	if err != nil {
		return err
	}
	m.Close()
	return nodeDir{staged}.saveServer(cfg.Server)
}

// claimName has the cluster record the node's key, by a renewal whose certificate is not kept. A node that
// joined after a backup may have registered in the restored cluster without that, and a token does not
// get the name of such a Node.
func claimName(ctx context.Context, cfg Config) error {
	m, err := open(cfg)
	if err != nil {
		return err
	}
	defer m.Close()
	if !m.hasClientCertificate() {
		return ErrNotJoined
	}
	l := newServerTransport(cfg.NodeName, m.cfg.Dial, poolOf(m.authorities), m.certificate, m.clock, m.server)
	defer l.close()
	c := m.restConfig()
	c.Transport = l
	clients, err := kubernetes.NewForConfig(c)
	if err == nil {
		_, err = clientRequest(cfg.NodeName).submit(ctx, clients, m.key)
	}
	return err
}

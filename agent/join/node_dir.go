package join

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/cert"

	"skiff/internal/files/atomicfile"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
)

// The files in a node's directory.
const (
	keyFile       = "node.key"
	authorityFile = "authority.crt"
	clientFile    = "client.crt"
	servingFile   = "serving.crt"
	infoFile      = "cluster.json"
	serverFile    = "server"
)

// nodeDir is a node's directory.
type nodeDir struct{ path string }

func (k nodeDir) file(name string) string { return filepath.Join(k.path, name) }

func (k nodeDir) has(name string) bool {
	_, err := os.Stat(k.file(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// lost is the error for a file without which a node that has joined cannot connect.
func (k nodeDir) lost(name string) error {
	return fmt.Errorf("%s is missing or damaged: restore it, or run `skiff rejoin agent` with --server and --token", k.file(name))
}

// key returns the node's key. It creates the key if there is none.
func (k nodeDir) key() (*ecdsa.PrivateKey, error) {
	if err := os.MkdirAll(k.path, 0o700); err != nil {
		return nil, fmt.Errorf("save the node's key: %w", err)
	}
	key, err := pki.OpenKey(k.file(keyFile))
	if err != nil {
		return nil, fmt.Errorf("open the node's key: %w", err)
	}
	return key, nil
}

// authorities returns the CAs that servers are verified with, nil if there are none.
func (k nodeDir) authorities() ([]*x509.Certificate, error) {
	b, err := os.ReadFile(k.file(authorityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster's CA: %w", err)
	}
	certs, err := cert.ParseCertsPEM(b)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged, run `skiff rejoin agent` with --server and --token: %w", k.file(authorityFile), err)
	}
	return certs, nil
}

func (k nodeDir) saveAuthorities(certs []*x509.Certificate) error {
	bundle, err := cert.EncodeCertificates(certs...)
	if err != nil {
		return fmt.Errorf("save the cluster's CA: %w", err)
	}
	return k.write(authorityFile, bundle, 0o644)
}

// certificate returns the certificate in a file, nil if it is missing, damaged, or for another key.
// The node then requests a new one.
func (k nodeDir) certificate(name string, key *ecdsa.PrivateKey) *nodeCertificate {
	b, err := os.ReadFile(k.file(name))
	if err != nil {
		return nil
	}
	st, err := os.Stat(k.file(name))
	if err != nil {
		return nil
	}
	c, err := parseCertificate(b, key, st.ModTime())
	if err != nil {
		return nil
	}
	return c
}

// info returns the last known cluster information, nil if there is none.
func (k nodeDir) info() *clusterinfo.Info {
	b, err := os.ReadFile(k.file(infoFile))
	if err != nil {
		return nil
	}
	var cm corev1.ConfigMap
	if err := json.Unmarshal(b, &cm.Data); err != nil {
		return nil
	}
	i, err := clusterinfo.FromConfigMap(&cm)
	if err != nil {
		return nil
	}
	return &i
}

func (k nodeDir) saveInfo(i clusterinfo.Info) error {
	b, err := json.MarshalIndent(i.ConfigMap().Data, "", "  ")
	if err != nil {
		return fmt.Errorf("save the cluster's information: %w", err)
	}
	return k.write(infoFile, append(b, '\n'), 0o600)
}

// Server returns the URL of the server that the node with the directory dir has joined, "" if it has
// not joined yet. The address may be the only one at which the node reaches its cluster.
func Server(dir string) string {
	k := nodeDir{dir}
	if url, err := os.ReadFile(k.file(serverFile)); err == nil && bytes.HasSuffix(url, []byte("\n")) {
		return strings.TrimSpace(string(url))
	}
	if i := k.info(); i != nil { // the file is damaged, or an earlier version has not saved it
		return i.Servers[0]
	}
	return ""
}

// saveServer saves the URL of a server that has answered.
func (k nodeDir) saveServer(url string) error {
	if had, err := os.ReadFile(k.file(serverFile)); err == nil && strings.TrimSpace(string(had)) == url {
		return nil
	}
	return k.write(serverFile, []byte(url+"\n"), 0o600)
}

// write writes and syncs a file, so that the node keeps its identity after a power failure. Such
// writes are rare.
func (k nodeDir) write(name string, data []byte, mode fs.FileMode) error {
	if err := atomicfile.WriteSync(k.file(name), data, mode); err != nil {
		return fmt.Errorf("save the node's identity: %w", err)
	}
	return nil
}

// nodeCertificate is a certificate for the node's key.
type nodeCertificate struct {
	tls tls.Certificate
	// life is the certificate's lifetime when it was issued.
	life time.Duration
}

// parseCertificate parses a certificate chain that was issued at about the time then.
func parseCertificate(chain []byte, key *ecdsa.PrivateKey, then time.Time) (*nodeCertificate, error) {
	certs, err := cert.ParseCertsPEM(chain)
	if err != nil {
		return nil, err
	}
	if !key.PublicKey.Equal(certs[0].PublicKey) {
		return nil, errors.New("it is for another key")
	}
	c := &nodeCertificate{tls: tls.Certificate{PrivateKey: key, Leaf: certs[0]}}
	for _, x := range certs {
		c.tls.Certificate = append(c.tls.Certificate, x.Raw)
	}
	if then.Before(pki.Epoch) {
		then = pki.Epoch
	}
	c.life = certs[0].NotAfter.Sub(then)
	if c.life <= 0 || c.life > pki.DefaultLifetime {
		c.life = pki.DefaultLifetime // the clock was wrong at that time
	}
	return c, nil
}

// ended reports whether the certificate has expired.
func (c *nodeCertificate) ended(now time.Time) bool { return now.After(c.tls.Leaf.NotAfter) }

// due reports whether the certificate should be renewed. Renewal starts after a third of the
// certificate's lifetime, so that a box can be switched off for a long time. share, between 0 and
// 1, delays it by up to another sixth, so that the nodes do not all renew at once.
func (c *nodeCertificate) due(now time.Time, share float64) bool {
	third := c.life / 3
	return !now.Before(c.tls.Leaf.NotAfter.Add(-2*third + time.Duration(share*float64(third/2))))
}

package pki

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skiff/internal/files/atomicfile"
)

// Certificate is a certificate that is renewed automatically. It is safe for concurrent use.
type Certificate struct {
	pki  *PKI
	path string

	current atomic.Pointer[tls.Certificate]

	mu       sync.Mutex // guards the following fields, and renewals
	id       Identity
	unsaved  bool // current is not on disk yet
	watchers []func(*tls.Certificate)
}

// Get returns the current certificate, and renews it first if that is due. After a renewal, it also
// checks the others: if the box's clock was set, those in files may have expired.
func (c *Certificate) Get() (*tls.Certificate, error) {
	renewed, err := c.renewIfDue()
	if err != nil {
		return nil, err
	}
	if renewed {
		go c.pki.checkAndLog()
	}
	return c.current.Load(), nil
}

func (c *Certificate) renewIfDue() (renewed bool, err error) {
	if !c.isDue() {
		return false, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isDue() {
		return false, nil
	}
	return true, c.renew("due")
}

// isDue reports whether the certificate must be replaced, because of its age or because its CA was
// replaced.
func (c *Certificate) isDue() bool {
	leaf := c.current.Load().Leaf
	return c.due(leaf) || !c.authority().state.Load().signed(leaf)
}

// GetCertificate implements tls.Config.GetCertificate.
func (c *Certificate) GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return c.Get()
}

// GetClientCertificate implements tls.Config.GetClientCertificate.
func (c *Certificate) GetClientCertificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return c.Get()
}

// PEM returns the chain and the key as PEM.
func (c *Certificate) PEM() (chain, key []byte, err error) {
	cur, err := c.Get()
	if err != nil {
		return nil, nil, err
	}
	return encodePair(cur)
}

// SetNames changes the names of the certificate. If they differ from before, it is issued again.
func (c *Certificate) SetNames(n Names) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.id.Names = n
	if c.fits(c.current.Load().Leaf) {
		return nil
	}
	return c.renew("names changed")
}

// Names returns the current names of the certificate.
func (c *Certificate) Names() Names { return namesOf(c.current.Load().Leaf) }

// OnRenew registers f to be called with the new certificate after each renewal. f must not call
// methods of c.
func (c *Certificate) OnRenew(f func(*tls.Certificate)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchers = append(c.watchers, f)
}

// load reads the certificate from disk if it is still valid, or issues a new one. It replaces an
// unreadable file, because nothing is lost with it.
func (c *Certificate) load() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("load certificate: %w", err)
	}
	key, certs, err := decodePEM(data)
	if err == nil && key != nil && len(certs) > 0 && key.PublicKey.Equal(certs[0].PublicKey) &&
		certs[0].CheckSignatureFrom(c.authority().Cert()) == nil &&
		c.fits(certs[0]) && !c.due(certs[0]) {
		c.use(certs[0], key, c.authority().state.Load())
		return nil
	}
	if err := c.issue(); err != nil {
		return err
	}
	return c.save()
}

// check renews the certificate if it is due, and saves it if that has failed before.
func (c *Certificate) check() error {
	if _, err := c.renewIfDue(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.save()
}

// renew issues a new certificate, and notifies the watchers. If the certificate cannot be saved, it
// is used nevertheless, and check retries.
func (c *Certificate) renew(why string) error {
	if err := c.issue(); err != nil {
		return err
	}
	cur := c.current.Load()
	c.pki.log.Info("renewed certificate", "certificate", c.id.Name, "reason", why, "until", cur.Leaf.NotAfter)
	if err := c.save(); err != nil {
		c.pki.log.Warn("the renewed certificate is used, but could not be saved", "certificate", c.id.Name, "err", err)
	}
	for _, f := range c.watchers {
		f(cur)
	}
	return nil
}

func (c *Certificate) issue() error {
	key, err := NewKey()
	if err != nil {
		return fmt.Errorf("issue certificate %s: %w", c.id.Name, err)
	}
	authority, now := c.authority().state.Load(), c.pki.clock.Now()
	der, err := authority.sign(c.id.template(), &key.PublicKey, now, c.expiry(now))
	if err != nil {
		return err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return fmt.Errorf("issue certificate %s: %w", c.id.Name, err)
	}
	c.use(leaf, key, authority)
	c.unsaved = true
	return nil
}

// use makes leaf the current certificate. The chain allows clients that only know an earlier CA to
// verify it.
func (c *Certificate) use(leaf *x509.Certificate, key *ecdsa.PrivateKey, authority *authorityState) {
	c.current.Store(&tls.Certificate{Certificate: append([][]byte{leaf.Raw}, authority.chain...), PrivateKey: key, Leaf: leaf})
}

func (c *Certificate) save() error {
	if !c.unsaved {
		return nil
	}
	chain, key, err := encodePair(c.current.Load())
	if err != nil {
		return err
	}
	if err := atomicfile.Write(c.path, append(key, chain...), 0o600); err != nil {
		return err
	}
	c.unsaved = false
	return nil
}

// Leaf describes an issued certificate.
type Leaf struct {
	Name string `json:"name"`
	// Authority is the common name of the issuer.
	Authority string    `json:"authority"`
	Until     time.Time `json:"until"`
}

// Leaves returns the certificates of p, sorted by name.
func (p *PKI) Leaves() []Leaf {
	p.mu.Lock()
	defer p.mu.Unlock()
	var list []Leaf
	for _, name := range slices.Sorted(maps.Keys(p.leaves)) {
		leaf := p.leaves[name].current.Load().Leaf
		list = append(list, Leaf{name, leaf.Issuer.CommonName, leaf.NotAfter})
	}
	return list
}

func (c *Certificate) authority() *Authority {
	switch c.id.Role {
	case ClientRole:
		return c.pki.Client
	case FrontProxyRole:
		return c.pki.FrontProxy
	case PeerRole:
		return c.pki.Peer
	case KubeletRole:
		return c.pki.Kubelet
	default:
		return c.pki.Server
	}
}

// fits reports whether leaf matches the current identity.
func (c *Certificate) fits(leaf *x509.Certificate) bool {
	want, have := c.id.Names.normal(), namesOf(leaf)
	return leaf.Subject.CommonName == c.id.CommonName &&
		slices.Equal(sorted(leaf.Subject.Organization), sorted(c.id.Organizations)) &&
		slices.Equal(want.DNS, have.DNS) && slices.Equal(want.IPs, have.IPs)
}

func sorted(s []string) []string {
	s = slices.Clone(s)
	slices.Sort(s)
	return s
}

func namesOf(leaf *x509.Certificate) Names {
	n := Names{DNS: leaf.DNSNames}
	for _, ip := range leaf.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok {
			n.IPs = append(n.IPs, a)
		}
	}
	return n.normal()
}

// expiry returns the NotAfter of a leaf that is issued now.
func (c *Certificate) expiry(now time.Time) time.Time {
	if now.Before(Epoch) && !c.id.Exported {
		return noNotAfter // any date may have passed for those who know the time
	}
	return plausible(now).Add(DefaultLifetime)
}

// maxLag is how far a clock may be behind, such as one that starts at the date of the firmware.
const maxLag = 20 * DefaultLifetime

// due reports whether a leaf must be replaced: in the last third of its lifetime, or if it expires
// so late that the clock was unset or ahead when it was issued.
func (c *Certificate) due(leaf *x509.Certificate) bool {
	now, lag := c.pki.clock.Now(), maxLag
	if c.id.Exported {
		lag = 24 * time.Hour
	}
	gain := c.expiry(now).Sub(leaf.NotAfter) // saturates
	return gain >= DefaultLifetime/3*2 || gain < -lag && !now.Before(Epoch)
}

func (id Identity) template() *x509.Certificate {
	n := id.Names.normal()
	t := &x509.Certificate{
		Subject:  pkix.Name{CommonName: id.CommonName, Organization: id.Organizations},
		KeyUsage: x509.KeyUsageDigitalSignature,
		DNSNames: n.DNS,
	}
	for _, ip := range n.IPs {
		t.IPAddresses = append(t.IPAddresses, net.IP(ip.AsSlice()))
	}
	switch id.Role {
	case ServerRole, KubeletRole:
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	case PeerRole:
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	default:
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	return t
}

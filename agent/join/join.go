package join

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"skiff/internal/chans"
	"skiff/internal/kube/apiclient"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
)

// Config configures a node's membership in a cluster.
type Config struct {
	// Dir is the node's directory. It is created if it does not exist.
	Dir string
	// NodeName is the name of the Node object.
	NodeName string
	// Server is the URL of a server, https://HOST[:PORT]. It may be empty if the node has joined
	// already.
	Server string
	// Token is the join token. It may be empty if the node has joined already.
	Token pki.Token
	// Dial opens connections; nil means a net.Dialer.
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Logger *slog.Logger
}

const (
	firstRetry, lastRetry = 200 * time.Millisecond, 5 * time.Second
	// refreshTimeout limits how long a node that has joined before waits for current cluster
	// information before it starts with what it has.
	refreshTimeout = time.Second
)

// Join joins the cluster. A node that has joined before needs neither a token nor a server to
// start. While the server cannot be reached, Join retries, and logs a warning once a minute. It
// returns a one-line error if the server refuses the node, or ctx's error.
func Join(ctx context.Context, cfg Config) (*NodeIdentity, error) {
	m, err := open(cfg)
	if err != nil {
		return nil, err
	}
	if err := m.joinOrResume(ctx); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// joinOrResume resumes the membership of a node that has joined before. Otherwise it retries until
// the node has joined.
func (m *NodeIdentity) joinOrResume(ctx context.Context) error {
	if m.otherCluster != nil {
		// If the server does not answer, the node starts as a member of its old cluster.
		if ok, err := m.authorityRotated(ctx); err == nil && !ok {
			return m.otherCluster
		}
	}
	if m.joined() && m.refresh(ctx) {
		return m.rejoin(ctx)
	}
	if m.cfg.Token.Secret == "" && (m.joined() || !m.hasClientCertificate()) { // the cluster's information can be fetched again
		return m.needsToken()
	}
	return retryUntilRefused(ctx, &outageLog{log: m.log}, m.cfg.Server, m.clock, func() error { return m.join(ctx) })
}

// retryUntilRefused calls try until it succeeds, and logs when the server cannot be reached. It
// returns an error only if the server refuses or ctx is done.
func retryUntilRefused(ctx context.Context, r *outageLog, server string, clock *serverClock, try func() error) error {
	for delay := firstRetry; ; delay = min(2*delay, lastRetry) {
		err := try()
		if err == nil {
			r.ok(server)
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err = clock.explain(err); isRefusal(err) {
			return fmt.Errorf("join: %w", err)
		}
		r.failed(server, err)
		if !chans.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
}

// open loads the node's state from its directory.
func open(cfg Config) (*NodeIdentity, error) {
	if cfg.Server == "" {
		cfg.Server = Server(cfg.Dir)
	}
	server, err := hostPort(cfg.Server)
	if err != nil {
		return nil, err
	}
	if cfg.Dial == nil {
		cfg.Dial = (&net.Dialer{}).DialContext
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	conns := connrotation.NewDialer(connrotation.DialFunc(cfg.Dial))
	m := &NodeIdentity{
		conns: conns,
		cfg:   cfg, log: cfg.Logger, dir: nodeDir{cfg.Dir}, server: server, clock: &serverClock{}, jitter: rand.Float64(),
		wake: make(chan struct{}, 1),
	}
	m.cfg.Dial = m.dial
	if !m.dir.has(keyFile) && m.dir.has(clientFile) {
		return nil, m.dir.lost(keyFile)
	}
	if m.key, err = m.dir.key(); err != nil {
		return nil, err
	}
	m.client.Store(m.dir.certificate(clientFile, m.key))
	m.serving.Store(m.dir.certificate(servingFile, m.key))
	if m.client.Load() == nil {
		return m, nil // the other files are from an unfinished join
	}
	if m.authorities, err = m.dir.authorities(); err != nil || m.authorities == nil {
		return m, err
	}
	m.otherCluster = m.sameCluster()
	if i := m.dir.info(); i != nil {
		m.info = *i
	}
	m.connect()
	return m, nil
}

// sameCluster returns an error if the token is for another cluster than the one that the node has
// joined, because that cluster's pods are still on this box.
func (m *NodeIdentity) sameCluster() error {
	known := pki.ReadFormerHashes(m.cfg.Dir)
	for _, c := range m.authorities {
		known = append(known, pki.HashOfCertificate(c))
	}
	if m.cfg.Token.Hash == "" || slices.Contains(known, m.cfg.Token.Hash) {
		return nil
	}
	return fmt.Errorf("token: it is for a different cluster than the one this box joined (%s): to move this box there with its volumes, run `skiff rejoin agent --force` with the same --server and --token", m.cfg.Dir)
}

// hasClientCertificate reports whether the node has a client certificate that servers should
// accept.
func (m *NodeIdentity) hasClientCertificate() bool {
	c := m.client.Load()
	return c != nil && m.authorities != nil && !c.ended(m.clock.now()) && c.tls.Leaf.Subject.CommonName == nodePrefix+m.cfg.NodeName
}

// joined reports whether the node can start without a server.
func (m *NodeIdentity) joined() bool { return m.hasClientCertificate() && len(m.info.Servers) > 0 }

func (m *NodeIdentity) needsToken() error {
	switch c := m.client.Load(); {
	case apierrors.HasStatusCause(m.refused, clusterinfo.CauseNodeKey): // a new token would not help
		return fmt.Errorf("join: the server rejects this node: %w", m.refused)
	case m.refused != nil:
		return fmt.Errorf("token: the server no longer accepts this node's certificate, join again with a new token (`skiff token create` on a server creates one): %w", m.refused)
	case c != nil && c.ended(m.clock.now()):
		return fmt.Errorf("token: the node's certificate expired on %s before it could be renewed: join again with a new token (`skiff token create` on a server creates one)",
			c.tls.Leaf.NotAfter.Format(time.DateOnly))
	case c == nil && m.dir.has(infoFile):
		return m.dir.lost(clientFile)
	case c != nil && m.authorities == nil:
		return m.dir.lost(authorityFile)
	}
	return errors.New("token: a join token is required, create one with `skiff token create` on a server")
}

// connect creates the transport to the servers.
func (m *NodeIdentity) connect() {
	m.transport = newServerTransport(m.cfg.NodeName, m.cfg.Dial, poolOf(m.authorities), m.certificate, m.clock, m.server)
	if len(m.info.Servers) > 0 {
		m.transport.setServers(hostPorts(m.info.Servers))
	}
}

// join makes one attempt to join. It skips the steps that an earlier attempt has completed.
func (m *NodeIdentity) join(ctx context.Context) error {
	if !m.hasClientCertificate() {
		authority, err := fetchAuthority(ctx, m.cfg.Dial, m.server, m.cfg.Token, m.clock)
		if err != nil {
			return err
		}
		m.authorities = []*x509.Certificate{authority}
		m.connect()
		if err := m.bootstrap(ctx); err != nil {
			return err
		}
		if off := m.clock.offset(); off != 0 {
			m.log.Warn("this box's clock is wrong, set it: times in logs and events are wrong as well", "off", formatOffset(off))
		}
	}
	err := m.fetchInfo(ctx)
	if apierrors.IsUnauthorized(err) {
		m.client.Store(nil)
	}
	return err
}

// bootstrap requests a client certificate. It authenticates with the token, not with a certificate.
func (m *NodeIdentity) bootstrap(ctx context.Context) error {
	l := newServerTransport(m.cfg.NodeName, m.cfg.Dial, m.transport.roots.Load(), func() *tls.Certificate { return nil }, m.clock, m.server, m.transport.orderedServers()...)
	defer l.close()
	c := m.restConfig()
	c.Transport = l
	c.BearerToken = m.cfg.Token.ID + "." + m.cfg.Token.Secret
	return m.requestClient(ctx, c)
}

// requestClient requests a client certificate for the node with the credentials in cfg.
func (m *NodeIdentity) requestClient(ctx context.Context, cfg *rest.Config) error {
	clients, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return err
	}
	chain, err := clientRequest(m.cfg.NodeName).submit(ctx, clients, m.key)
	if err != nil {
		return m.explain(err)
	}
	c, err := parseCertificate(chain, m.key, m.clock.now())
	if err != nil {
		return fmt.Errorf("the certificate from the server: %w", err)
	}
	if c.ended(m.clock.now()) && m.hasClientCertificate() { // with it, the node could not ask again
		return errIssuedExpired
	}
	if err := errors.Join(m.dir.saveAuthorities(m.authorities), m.dir.write(clientFile, chain, 0o644)); err != nil {
		return refusal{err}
	}
	m.client.Store(c)
	m.transport.reconnect()
	return nil
}

// explain turns refusals into errors that say what to do.
func (m *NodeIdentity) explain(err error) error {
	if apierrors.IsUnauthorized(err) {
		return refusedToken(m.cfg.Token)
	}
	return foreignCertificate(m.server, err)
}

func refusedToken(t pki.Token) error {
	return refused("the server rejects the token with the ID %s: it is wrong, has expired or was deleted; create a new one with `skiff token create` on a server. A server's token needs `skiff install server`", t.ID)
}

// foreignCertificate returns a refusal if err says that the server's certificate was not signed by
// the CA that the server presents. It returns other errors unchanged.
func foreignCertificate(server string, err error) error {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	if errors.As(err, &unknown) || errors.As(err, &name) || errors.Is(err, errNodeCertificate) {
		return refused("https://%s presents the CA of the token's cluster, but a certificate that this CA has not signed: somebody is intercepting the connection", server)
	}
	return err
}

// fetchInfo reads the cluster's information and saves it.
func (m *NodeIdentity) fetchInfo(ctx context.Context) error {
	clients, err := kubernetes.NewForConfig(m.RESTConfig())
	if err != nil {
		return err
	}
	cm, err := clients.CoreV1().ConfigMaps(clusterinfo.Namespace).Get(ctx, clusterinfo.Name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("read the cluster's information: %w", err)
	}
	i, err := clusterinfo.FromConfigMap(cm)
	if err != nil {
		return errors.New(oneLine(err.Error()))
	}
	return m.updateInfo(i)
}

// refresh updates the cluster information before a node that has joined starts, if a server answers
// within refreshTimeout. It returns false if the server rejects the node's certificate.
func (m *NodeIdentity) refresh(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	err := m.fetchInfo(ctx)
	if err != nil {
		m.log.Debug("cannot refresh the cluster information, starting with the cached copy", "err", err)
	}
	if err == nil {
		m.deleted = m.nodeDeleted(ctx)
	}
	if told, ok := errors.AsType[*apierrors.StatusError](err); ok && apierrors.IsUnauthorized(told) {
		m.refused = told
		m.client.Store(nil)
	}
	return m.refused == nil
}

// nodeDeleted reports whether a server says that the Node object does not exist.
func (m *NodeIdentity) nodeDeleted(ctx context.Context) bool {
	clients, err := kubernetes.NewForConfig(m.RESTConfig())
	if err == nil {
		_, err = clients.CoreV1().Nodes().Get(ctx, m.cfg.NodeName, metav1.GetOptions{})
	}
	return apierrors.IsNotFound(err)
}

// rejoin requests a new certificate if the Node object was deleted, which has freed the node's
// name. It returns an error if another box has taken the name. If no server answers, the node
// starts as it would offline.
func (m *NodeIdentity) rejoin(ctx context.Context) error {
	if !m.deleted {
		return nil
	}
	err := m.requestClient(ctx, m.restConfig())
	if isRefusal(err) {
		return fmt.Errorf("join again after the node was deleted: %w", err)
	}
	if err != nil {
		m.log.Debug("cannot reclaim the name of the deleted node", "err", err)
	}
	return nil
}

// Reclaim has the node's key recorded again if the cluster has no Node for it, as after the restore of a backup from
// before it joined. Without that record, the node could not be revoked. Call it while Run does not run.
func (m *NodeIdentity) Reclaim(ctx context.Context) error {
	ask, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	m.deleted = m.nodeDeleted(ask)
	return m.rejoin(ctx)
}

// hostPort returns the server's address as HOST:PORT.
func hostPort(server string) (string, error) {
	u, err := url.Parse(server)
	if err != nil || u.Hostname() == "" {
		return "", fmt.Errorf("server: %q is not an address like https://HOST:6443", server)
	}
	port := u.Port()
	port = cmp.Or(port, "6443")
	return net.JoinHostPort(u.Hostname(), port), nil
}

// hostPorts converts a list of server URLs to HOST:PORT and skips invalid ones.
func hostPorts(servers []string) (list []string) {
	for _, s := range servers {
		if at, err := hostPort(s); err == nil {
			list = append(list, at)
		}
	}
	return list
}

// restConfig returns the configuration of a client that uses the node's transport, and therefore
// its certificate.
func (m *NodeIdentity) restConfig() *rest.Config {
	c := apiclient.AsProgram("kubelet", apiclient.Remote("https://"+apiServerName, rest.TLSClientConfig{}))
	c.Transport = m.transport
	return c
}

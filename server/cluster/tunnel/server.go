package tunnel

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/yamux"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/streaming/pkg/httpstream"

	"skiff/internal/protocol/tunnelproto"
)

// nodePrefix is the prefix of nodes' user names.
const nodePrefix = "system:node:"

// Server manages the tunnels of nodes. It is the http.Handler that accepts them, and must run
// behind authentication. It is safe for concurrent use.
type Server struct {
	log *slog.Logger

	mu      sync.Mutex
	tunnels map[string]*tunnel
	closed  bool
	counts  counts
}

// tunnel is the tunnel of one node.
type tunnel struct {
	node    string
	session *yamux.Session
	// from is the remote address of the connection.
	from netip.Addr
}

// New returns a Server without tunnels.
func New(log *slog.Logger) *Server {
	return &Server{log: log, tunnels: map[string]*tunnel{}}
}

// ServeHTTP accepts a node's tunnel. It returns immediately, so that an idle tunnel does not retain
// the request's memory.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	node, err := nodeOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	if !asksFor(r, tunnelproto.Protocol) {
		w.Header().Set("Upgrade", tunnelproto.Protocol)
		http.Error(w, "this path is for the tunnels of nodes: an upgrade to "+tunnelproto.Protocol+" is required, over HTTP/1.1", http.StatusUpgradeRequired)
		return
	}
	if err := s.accept(w, node, r.RemoteAddr); err != nil {
		s.log.Debug("tunnel refused", "node", node, "err", err)
	}
}

// nodeOf returns the node that sent a request. It requires the node's own client certificate;
// tokens and impersonation do not suffice.
func nodeOf(r *http.Request) (string, error) {
	u, ok := request.UserFrom(r.Context())
	if !ok {
		return "", fmt.Errorf("tunnels are for nodes, and this request has no user")
	}
	name, ok := strings.CutPrefix(u.GetName(), nodePrefix)
	if !ok || name == "" || !slices.Contains(u.GetGroups(), user.NodesGroup) {
		return "", fmt.Errorf("tunnels are for nodes, and user %q is not a node", u.GetName())
	}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 || r.TLS.PeerCertificates[0].Subject.CommonName != u.GetName() {
		return "", fmt.Errorf("a tunnel needs the client certificate of node %q", name)
	}
	return name, nil
}

func asksFor(r *http.Request, protocol string) bool {
	return r.Method == http.MethodGet && r.ProtoMajor == 1 && httpstream.IsUpgradeRequest(r) && r.Header.Get("Upgrade") == protocol
}

// accept turns the request's connection into a tunnel.
func (s *Server) accept(w http.ResponseWriter, node, remote string) error {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, "the connection cannot be upgraded", http.StatusInternalServerError)
		return fmt.Errorf("take over the connection: %w", err)
	}
	fail := func(err error) error {
		_ = conn.Close() // err says more
		return err
	}
	if buffered.Reader.Buffered() > 0 {
		return fail(fmt.Errorf("the agent sent data before the response"))
	}
	if err := conn.SetDeadline(time.Now().Add(tunnelproto.PingTimeout)); err != nil {
		return fail(err)
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+tunnelproto.Protocol+"\r\n\r\n"); err != nil {
		return fail(fmt.Errorf("write the response: %w", err))
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return fail(err)
	}
	t := &tunnel{node: node}
	if from, err := netip.ParseAddrPort(remote); err == nil {
		t.from = from.Addr().Unmap()
	}
	session, err := tunnelproto.ServerSession(conn, s.log.With("node", node), func() { s.remove(t) })
	if err != nil {
		return fail(err)
	}
	s.add(t, session)
	return nil
}

// add registers a tunnel. It replaces an earlier one of the same node, whose end the server has not
// noticed yet.
func (s *Server) add(t *tunnel, session *yamux.Session) {
	s.mu.Lock()
	old, closed := s.tunnels[t.node], s.closed
	t.session = session
	if !closed && !session.IsClosed() {
		s.tunnels[t.node] = t
		s.counts.connected++
	}
	s.mu.Unlock()
	if closed {
		_ = session.Close() // never fails
		return
	}
	if old != nil {
		s.log.Debug("tunnel replaced by a newer one of the same node", "node", t.node)
		_ = old.session.Close() // never fails
	}
	// Only the server opens streams. GoAway tells the node so. If the node is gone already, the
	// session notices it.
	_ = session.GoAway()
}

// remove removes a closed tunnel, unless a newer one has replaced it.
func (s *Server) remove(t *tunnel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tunnels[t.node] == t {
		delete(s.tunnels, t.node)
	}
}

// Nodes returns the names of the nodes that have a tunnel, sorted.
func (s *Server) Nodes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.tunnels))
}

// Has reports whether a node has a tunnel.
func (s *Server) Has(node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tunnels[node] != nil
}

// NodeAt returns the node whose tunnel comes from an address. It returns "" if there is none, or if
// several nodes share the address behind a router.
func (s *Server) NodeAt(from netip.Addr) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := ""
	for node, t := range s.tunnels {
		if t.from != from {
			continue
		}
		if at != "" {
			return ""
		}
		at = node
	}
	return at
}

// Close closes all tunnels and rejects new ones.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	open := slices.Collect(maps.Values(s.tunnels))
	s.mu.Unlock()
	for _, t := range open {
		_ = t.session.Close() // never fails
	}
}

package nodeconn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/remotecommand"
	clientspdy "k8s.io/client-go/transport/spdy"
	nodecommand "k8s.io/cri-streaming/pkg/streaming/remotecommand"
	"k8s.io/streaming/pkg/httpstream/spdy"

	agenttunnel "skiff/agent/tunnel"
	"skiff/internal/pki"
	"skiff/server/cluster/tunnel"
)

// site is a server and its nodes. The nodes can connect to the server, but not the other way round:
// their addresses are reserved for documentation (RFC 5737).
type site struct {
	t       *testing.T
	pki     *pki.PKI
	address string // address of the server
	tunnels *tunnel.Server
	nodes   cache.Indexer
	conn    *Connector
	// box is the address of the API of the server's own node, named "box".
	box string
}

func newSite(t *testing.T) *site {
	p, err := pki.Open(pki.Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, pki: p, tunnels: tunnel.New(slog.New(slog.DiscardHandler)), nodes: cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)}
	s.conn = New(Config{
		Nodes: corelisters.NewNodeLister(s.nodes), PKI: p, Identity: s.certificate(pki.APIServerKubeletClient()), Tunnels: s.tunnels,
		LocalNode:     "box",
		DialLocalNode: func(ctx context.Context) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "tcp", s.box) },
		IsServer:      func(node string) bool { return node == "second" },
	})
	serving := s.certificate(pki.APIServer(pki.ServerNames{NodeName: "box", ClusterDomain: "cluster.local"}))
	s.address = s.serve(s.tunnels, &tls.Config{GetCertificate: serving.GetCertificate, ClientCAs: p.Client.Pool(), ClientAuth: tls.RequireAndVerifyClientCert})
	t.Cleanup(s.tunnels.Close)
	return s
}

// certificate issues a certificate. It needs a unique file name, because all of them share one PKI
// here, whereas a real machine has only one of each kind.
func (s *site) certificate(id pki.Identity) *pki.Certificate {
	s.t.Helper()
	id.Name += "-" + strings.ReplaceAll(fmt.Sprint(id.CommonName, id.Names.DNS), ":", "-")
	c, err := s.pki.Certificate(id)
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

// serve serves h on loopback and returns the address. The user comes from the client certificate.
func (s *site) serve(h http.Handler, conf *tls.Config) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	web := &http.Server{
		TLSConfig: conf, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0),
		TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for _, c := range r.TLS.PeerCertificates {
				u := &user.DefaultInfo{Name: c.Subject.CommonName, Groups: c.Subject.Organization}
				r = r.WithContext(request.WithUser(r.Context(), u))
			}
			h.ServeHTTP(w, r)
		}),
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = web.ServeTLS(l, "", "")
	}()
	s.t.Cleanup(func() {
		_ = web.Close()
		<-done
	})
	return l.Addr().String()
}

// addNode adds a Node with an address and a pod CIDR.
func (s *site) addNode(name, address, block string) {
	s.t.Helper()
	host, port, _ := strings.Cut(address, ":")
	n := &corev1.Node{Name: name, Spec: corev1.NodeSpec{PodCIDRs: []string{block}}}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: host}}
	if _, err := fmt.Sscan(port, &n.Status.DaemonEndpoints.KubeletEndpoint.Port); err != nil {
		s.t.Fatal(err)
	}
	if err := s.nodes.Add(n); err != nil {
		s.t.Fatal(err)
	}
}

// api serves a node's API, which returns its own name and the client's, and supports exec.
func (s *site) api(name string, serving *pki.Certificate) string {
	mux := http.NewServeMux()
	mux.HandleFunc("/who", func(w http.ResponseWriter, r *http.Request) {
		u, _ := request.UserFrom(r.Context())
		_, _ = fmt.Fprintf(w, "%s answers %s", name, u.GetName())
	})
	mux.HandleFunc("/exec", func(w http.ResponseWriter, r *http.Request) {
		o := &nodecommand.Options{Stdin: true, Stdout: true}
		nodecommand.ServeExec(w, r, cat{}, "p", "", "c", nil, o, time.Minute, time.Minute, nodecommand.SupportedStreamingProtocols)
	})
	mux.HandleFunc("/follow", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "first line\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	return s.serve(mux, &tls.Config{GetCertificate: serving.GetCertificate, ClientCAs: s.pki.Client.Pool(), ClientAuth: tls.RequireAndVerifyClientCert})
}

// cat executes every command like cat.
type cat struct{}

func (cat) ExecInContainer(_ context.Context, _, _, _ string, _ []string, in io.Reader, out, _ io.WriteCloser, _ bool, _ <-chan nodecommand.TerminalSize, _ time.Duration) error {
	_, err := io.Copy(out, in)
	return err
}

// connect runs a node's agent and waits for its tunnel. All connections to pods return hello.
func (s *site) connect(name, api string) (stop func()) {
	hello := s.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "pod on "+name+" at "+r.Host) }),
		&tls.Config{GetCertificate: s.certificate(pki.KubeletServing("pod", nil)).GetCertificate})
	identity := s.certificate(pki.KubeletClient(name))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = agenttunnel.Run(ctx, agenttunnel.Config{
			Servers: func() []string { return []string{s.address} },
			Dial: func(ctx context.Context, server string, protocols ...string) (net.Conn, error) {
				return (&tls.Dialer{Config: &tls.Config{
					RootCAs: s.pki.Server.Pool(), ServerName: "box", NextProtos: protocols, GetClientCertificate: identity.GetClientCertificate,
				}}).DialContext(ctx, "tcp", server)
			},
			NodeAPI: func(ctx context.Context) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "tcp", api) },
			Allow:   func(a netip.AddrPort) bool { return netip.MustParsePrefix("10.42.0.0/16").Contains(a.Addr()) },
			Connect: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return (&net.Dialer{}).DialContext(ctx, network, hello)
			},
			Log: slog.New(slog.DiscardHandler),
		})
	}()
	stop = func() {
		cancel()
		<-done
	}
	s.t.Cleanup(stop)
	for !slices.Contains(s.tunnels.Nodes(), name) {
		time.Sleep(time.Millisecond) // the server sends no notification
	}
	return stop
}

// get sends a request to a node's API.
func (s *site) get(node, path string) (string, error) {
	to, err := s.conn.Node(s.t.Context(), node)
	if err != nil {
		return "", err
	}
	return get(s.t, to.Transport, to.Scheme+"://"+to.Host+path)
}

func get(t *testing.T, by http.RoundTripper, address string) (string, error) {
	t.Helper()
	resp, err := (&http.Client{Transport: by}).Get(address)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// TestNodesBehindNAT checks that the server reaches each of several nodes that cannot be dialed,
// even if they have the same address.
func TestNodesBehindNAT(t *testing.T) {
	s := newSite(t)
	for i, name := range []string{"one", "two"} {
		s.addNode(name, "192.0.2.7:10250", fmt.Sprintf("10.42.%d.0/24", i))
		s.connect(name, s.api(name, s.certificate(pki.KubeletServing(name, nil))))
	}
	for range 2 {
		for _, name := range []string{"one", "two"} {
			if got, err := s.get(name, "/who"); err != nil || got != name+" answers kube-apiserver-kubelet-client" {
				t.Errorf("the API of %s: %q, %v", name, got, err)
			}
		}
	}
	for _, tt := range []struct{ node, address, want string }{
		{"one", "https://10.42.0.5:8080/", "pod on one at 10.42.0.5:8080"},
		{"", "https://10.42.0.5:8080/", "pod on one at 10.42.0.5:8080"},
		{"", "https://10.42.1.5/", "pod on two at 10.42.1.5"},
	} {
		if got, err := get(t, s.conn.Network(tt.node), tt.address); err != nil || got != tt.want {
			t.Errorf("%s on %q: %q, %v", tt.address, tt.node, got, err)
		}
	}
	// The address that a node reports does not determine the node of an endpoint.
	outside, err := s.conn.nodeOfPod(netip.MustParseAddr("192.0.2.7"))
	if err != nil || outside != "" {
		t.Errorf("node of an address that two nodes report: %q, %v", outside, err)
	}
	_, err = get(t, s.conn.Network("one"), "http://192.0.2.99:22/")
	if err == nil || !strings.Contains(err.Error(), "192.0.2.99 is not an address of this node or its pods") {
		t.Errorf("a foreign address: %v", err)
	}
}

// TestExecThroughTunnel checks that SPDY over TLS over a tunnel transfers all data and ends
// properly.
func TestExecThroughTunnel(t *testing.T) {
	s := newSite(t)
	s.addNode("one", "192.0.2.7:10250", "10.42.0.0/24")
	s.connect("one", s.api("one", s.certificate(pki.KubeletServing("one", nil))))
	to, err := s.conn.Node(t.Context(), "one")
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		upgrade, err := spdy.NewRoundTripperWithConfig(spdy.RoundTripperConfig{UpgradeTransport: to.Transport})
		if err != nil {
			t.Fatal(err)
		}
		address := &url.URL{Scheme: "https", Host: to.Host, Path: "/exec"}
		exec, err := remotecommand.NewSPDYExecutorRejectRedirects(upgrade, clientspdy.NewUpgraderForStreaming(upgrade), "POST", address)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		in := strings.Repeat("0123456789", 200000)
		err = exec.StreamWithContext(t.Context(), remotecommand.StreamOptions{Stdin: strings.NewReader(in), Stdout: &out})
		if err != nil || out.String() != in {
			t.Errorf("received %d of %d bytes, %v", out.Len(), len(in), err)
		}
	}
}

// TestFollowThroughTunnel checks that following a log ends with an error when the node disconnects,
// and that the next request fails because the node is not connected.
func TestFollowThroughTunnel(t *testing.T) {
	s := newSite(t)
	s.addNode("one", "192.0.2.7:10250", "10.42.0.0/24")
	stop := s.connect("one", s.api("one", s.certificate(pki.KubeletServing("one", nil))))
	to, err := s.conn.Node(t.Context(), "one")
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: to.Transport}).Get("https://" + to.Host + "/follow")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	line := make([]byte, len("first line\n"))
	if _, err := io.ReadFull(resp.Body, line); err != nil || string(line) != "first line\n" {
		t.Fatalf("%q, %v", line, err)
	}
	stop()
	if _, err := io.ReadAll(resp.Body); err == nil {
		t.Error("the log ended without an error")
	}
	_, err = s.get("one", "/who")
	lost(t, err)
	_, err = get(t, s.conn.Network("one"), "http://10.42.0.5/")
	lost(t, err)
	_, err = get(t, to.Transport, "https://"+to.Host+"/who")
	lost(t, err)
}

func lost(t *testing.T, err error) {
	t.Helper()
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok || status.ErrStatus.Code != http.StatusServiceUnavailable || status.ErrStatus.Message != `node "one" is not connected` {
		t.Errorf("got %v", err)
	}
}

// TestNodeIsItself checks that the server only accepts the certificate of the node that it connects
// to.
func TestNodeIsItself(t *testing.T) {
	s := newSite(t)
	other := s.certificate(pki.KubeletServing("other", []netip.Addr{netip.MustParseAddr("192.0.2.7")}))
	s.addNode("one", "192.0.2.7:10250", "10.42.0.0/24")
	s.connect("one", s.api("other", other))
	if got, err := s.get("one", "/who"); err == nil || !strings.Contains(err.Error(), "not one") {
		t.Errorf("one returned %q, %v", got, err)
	}
	s.addNode("box", "192.0.2.8:10250", "10.42.2.0/24")
	s.box = s.api("other", other)
	if got, err := s.get("box", "/who"); err == nil || !strings.Contains(err.Error(), "not box") {
		t.Errorf("box returned %q, %v", got, err)
	}
	s.box = s.api("box", s.certificate(pki.KubeletServing("box", nil)))
	if got, err := s.get("box", "/who"); err != nil || got != "box answers kube-apiserver-kubelet-client" {
		t.Errorf("the server's own node: %q, %v", got, err)
	}
	if _, err := s.get("none", "/who"); !apierrors.IsNotFound(err) {
		t.Errorf("unknown node: %v", err)
	}
}

// TestNodesLeadNowhereElse checks that addresses in objects cannot redirect connections to services
// of the server's own machine, or to the server's network instead of a node's tunnel.
func TestNodesLeadNowhereElse(t *testing.T) {
	s := newSite(t)
	asked := make(chan struct{}, 100)
	secret := s.serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked <- struct{}{} }),
		&tls.Config{GetCertificate: s.certificate(pki.KubeletServing("localhost", nil)).GetCertificate})
	_, port, _ := strings.Cut(secret, ":")
	for _, address := range []string{"127.0.0.1", "localhost", "0.0.0.0", "127.1.2.3", "169.254.169.254", "::1", "::ffff:127.0.0.1"} {
		for _, name := range []string{"localhost", "box", "second"} { // a stranger, this server's own, another server's
			n := &corev1.Node{Name: name}
			n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeHostName, Address: address}}
			if _, err := fmt.Sscan(port, &n.Status.DaemonEndpoints.KubeletEndpoint.Port); err != nil {
				t.Fatal(err)
			}
			if err := s.nodes.Add(n); err != nil {
				t.Fatal(err)
			}
			if got, err := s.get(name, "/"); err == nil {
				t.Errorf("the API of node %s at %s returned %q", name, address, got)
			}
			if got, err := get(t, s.conn.Network(name), "https://"+net.JoinHostPort(address, port)); err == nil {
				t.Errorf("%s of node %s returned %q", address, name, got)
			}
		}
		if got, err := get(t, s.conn.Network(""), "https://"+net.JoinHostPort(address, port)); err == nil {
			t.Errorf("the endpoint %s returned %q", address, got)
		}
		if conn, err := dialDirect(t.Context(), net.JoinHostPort(address, port)); err == nil {
			conn.Close()
			t.Errorf("connected to the external name %s", address)
		}
	}
	if len(asked) > 0 {
		t.Errorf("%d connections to the server's own machine", len(asked))
	}
}

// TestTransportsAreBounded checks the limit of cached transports.
func TestTransportsAreBounded(t *testing.T) {
	s := newSite(t)
	for i := range 3 * maxTransports {
		s.conn.Network(fmt.Sprint("node-", i))
	}
	if n := len(s.conn.transports); n > maxTransports {
		t.Errorf("%d transports are cached", n)
	}
	if s.conn.Network("one") != s.conn.Network("one") {
		t.Error("connections to a node are not shared")
	}
}

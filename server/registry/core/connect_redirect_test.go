package core_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"skiff/server/registry/core"
)

// serveHostile serves the subresources of a pod and its node as /PLURAL/SUBRESOURCE. The node answers with handler.
func serveHostile(t *testing.T, handler http.HandlerFunc) (address string) {
	t.Helper()
	node := httptest.NewTLSServer(handler)
	t.Cleanup(node.Close)
	w := newWorld(t, "10.96.0.0/12", core.Deps{Nodes: &agent{node}})
	w.mustCreate("pods", pod("one", "c"))
	if _, err := w.post("binding", "one", binding("one", "n1")); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	for _, path := range []string{"pods/log", "pods/exec", "pods/attach", "pods/portforward", "nodes/proxy"} {
		plural, sub, _ := strings.Cut(path, "/")
		s := w.store(plural)
		list := s.Resource().Subresources
		h, err := list[slices.IndexFunc(list, func(s registrySubresource) bool { return s.Name == sub })].Connect(s, "default", "one", "/exec")
		if err != nil {
			t.Fatal(err)
		}
		mux.Handle("/"+path, h)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// streamRequests are the beginnings of requests for each way in which a stream gets to a node.
func streamRequests() (all []string) {
	const (
		spdy      = "Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: v4.channel.k8s.io\r\n"
		webSocket = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: "
	)
	for _, r := range [][2]string{
		{"pods/log", ""}, {"pods/exec", spdy}, {"pods/attach", spdy}, {"pods/portforward", spdy}, {"nodes/proxy", spdy},
		{"pods/exec", webSocket + "v4.channel.k8s.io\r\n"}, {"pods/exec", webSocket + "v5.channel.k8s.io\r\n"},
		{"pods/portforward", webSocket + "SPDY/3.1+portforward.k8s.io\r\n"},
	} {
		all = append(all, fmt.Sprintf("GET /%s?stdout=true&command=id HTTP/1.1\r\nHost: server\r\n%s", r[0], r[1]))
	}
	return all
}

// exchange sends a request, and after the head of the response a second one. It returns the head when the server
// has closed the connection.
func exchange(t *testing.T, address, request string) *http.Response {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, request+"\r\n")
	r := bufio.NewReader(conn)
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		fmt.Fprint(conn, "GET /smuggled HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n")
	}
	_, _ = io.Copy(io.Discard, r) // the connection may be reset
	return resp
}

// TestNodesCannotRedirect checks that neither the server (CVE-2018-1002102) nor its client (CVE-2020-8559) follows a
// node's redirect, which would take their credentials to another node.
func TestNodesCannotRedirect(t *testing.T) {
	var asked, followed atomic.Int32
	address := serveHostile(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/elsewhere" {
			followed.Add(1)
			return
		}
		asked.Add(1)
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	})
	for _, request := range streamRequests() {
		resp := exchange(t, address, request)
		if asked, followed := asked.Swap(0), followed.Swap(0); asked != 1 || followed > 0 || resp.Header.Get("Location") != "" {
			t.Errorf("%sthe node was asked %d times and followed %d times; the client got %s %v", request, asked, followed, resp.Status, resp.Header)
		}
	}
}

// TestRefusedUpgradeIsNoTunnel checks that a client cannot send its own requests over the server's authenticated
// connection after a node has refused an upgrade (CVE-2018-1002105).
func TestRefusedUpgradeIsNoTunnel(t *testing.T) {
	for _, code := range []int{http.StatusOK, http.StatusBadRequest} {
		var asked atomic.Int32
		address := serveHostile(t, func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(code)
		})
		for _, request := range streamRequests() {
			exchange(t, address, request)
			if n := asked.Swap(0); n != 1 {
				t.Errorf("%safter the status %d, the node has got %d requests", request, code, n)
			}
		}
	}
}

package overlay

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"skiff/internal/host/netnstest"
)

// TestConnectionsStay checks that connections between pods on different nodes survive changes of
// the mode, even while the nodes have different modes.
func TestConnectionsStay(t *testing.T) {
	netnstest.Enter(t)
	here, err := netns.Get()
	if err != nil {
		t.Fatal(err)
	}
	defer here.Close()
	a, b := node{"a", "192.0.2.1", "10.42.0.0/24"}, node{"b", "192.0.2.2", "10.42.1.0/24"}
	remote := make(chan *Overlay, 1)
	echoes := make(chan net.Listener, 1)
	go func() {
		defer close(remote)
		netnstest.Enter(t) // in another thread, and so in another namespace
		o := b.start(t, VXLAN, a, here)
		l, err := net.Listen("tcp4", b.pod()+":0")
		if err != nil {
			t.Error(err)
			return
		}
		echoes <- l
		remote <- o
	}()
	overB := <-remote
	if overB == nil {
		return // start has reported the error
	}
	server := <-echoes
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			_, _ = io.Copy(conn, conn) // until the client closes it
			_ = conn.Close()
		}
	}()
	overA := a.start(t, VXLAN, b, netns.None())
	client := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(a.pod())}, Timeout: 30 * time.Second}
	conn, err := client.Dial("tcp4", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, m := range []Mode{HostGW, VXLAN, HostGW} {
		follows(t, overA, m)
		text := "to " + string(m)
		if _, err := io.WriteString(conn, text); err != nil { // B still has the old mode
			t.Fatal(err)
		}
		follows(t, overB, m)
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.ReadFull(conn, make([]byte, len(text))); err != nil {
			t.Fatalf("the connection broke while switching to %s: %v", m, err)
		}
	}
}

func follows(t *testing.T, o *Overlay, m Mode) {
	t.Helper()
	if err := errors.Join(o.SetMode(m), o.sync(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// TestCannotFollow checks that if the kernel does not support the new mode, the old one stays in
// use and the problem is reported.
func TestCannotFollow(t *testing.T) {
	var told []string
	o, err := New(Config{
		NodeName: "a", Mode: VXLAN, Link: testLink, ClusterCIDRs: testRanges, OnProblem: func(p string) { told = append(told, p) },
		Logger: slog.New(slog.DiscardHandler),
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	k := newFake(Underlay{})
	o.kernel = k
	o.updateNode(node{"a", "192.0.2.1", "10.42.0.0/24"}.overlayNode())
	o.updateNode(node{"b", "192.0.2.2", "10.42.1.0/24"}.overlayNode())
	follows(t, o, VXLAN)
	before := strings.Join(k.state.Lines(), "\n")
	if err := o.SetMode(WireGuard); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := o.sync(t.Context()); !errors.Is(err, ErrUnsupported) {
			t.Fatalf("want ErrUnsupported from the fake: %v", err)
		}
	}
	if after := strings.Join(k.state.Lines(), "\n"); after != before || len(told) != 1 || !strings.Contains(told[0], "keeping vxlan") {
		t.Errorf("problems %q, state before\n%s\nand after\n%s", told, before, after)
	}
}

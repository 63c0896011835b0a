package nft

import (
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/google/nftables"

	"skiff/internal/host/hostnet"
	"skiff/proxy/service"
)

// TestDirectConnections checks that service rules for a server's address do not affect Skiff's own
// connections to it, not even rules of an earlier version without the exemption.
func TestDirectConnections(t *testing.T) {
	inNamespace(t)
	const server, mallory = "198.51.100.2:6443", "10.42.0.5:8080"
	neighbour(t, "server", "198.51.100.2/24", "198.51.100.1/24")(func() { answering(t, server) })
	answering(t, mallory)
	direct := func() string {
		t.Helper()
		dialer := hostnet.DirectDialer()
		dialer.Timeout = 5 * time.Second
		conn, err := dialer.Dial("tcp", server)
		if err != nil {
			t.Error(err)
			return ""
		}
		defer conn.Close()
		b, err := io.ReadAll(conn)
		if err != nil {
			t.Error(err)
		}
		return string(b)
	}
	f := frontend(server, service.TCP)
	guarded := backend(mallory)
	guarded.Sources = []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}
	for name, lie := range map[string]*service.Backend{
		"forward": backend(mallory), "reject": {Action: service.Reject}, "drop": {Action: service.Drop}, "guarded": guarded,
	} {
		table := newTable(t, service.Rules{f: lie})
		if got, err := connect(server); err == nil && got == server+" 198.51.100.1" {
			t.Errorf("%s: the rule does not affect other connections", name)
		}
		if got, want := direct(), server+" 198.51.100.1"; got != want {
			t.Errorf("%s: response from %q, want %q", name, got, want)
		}
		if name != "forward" {
			continue
		}
		nat := &nftables.Chain{Name: "nat-output", Table: table.table}
		rules, err := table.conn.GetRules(table.table, nat)
		if err != nil {
			t.Fatal(err)
		}
		if err := table.conn.DelRule(rules[0]); err != nil {
			t.Fatal(err)
		}
		if err := table.commit(); err != nil {
			t.Fatal(err)
		}
		if got := direct(); got == server+" 198.51.100.1" {
			t.Error("the earlier version's rules do not affect the connection")
		}
		for range 2 {
			if err := AcceptDirectConnections(); err != nil {
				t.Fatal(err)
			}
		}
		if after, err := table.conn.GetRules(table.table, nat); err != nil || len(after) != len(rules) {
			t.Errorf("%d rules after two starts, %v, want %d", len(after), err, len(rules))
		}
		if got, want := direct(), server+" 198.51.100.1"; got != want {
			t.Errorf("with the earlier version's rules: response from %q, want %q", got, want)
		}
	}
	if err := Delete(); err != nil {
		t.Fatal(err)
	}
	if err := AcceptDirectConnections(); err != nil {
		t.Errorf("without rules: %v", err)
	}
}

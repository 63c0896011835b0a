package connlimit_test

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"testing"

	"skiff/internal/network/connlimit"
)

// closer is a connection that records when it is closed.
type closer struct {
	name   string
	closed *[]string
}

func (c closer) Close() error {
	*c.closed = append(*c.closed, c.name)
	return nil
}

// TestLimiter checks that a flood from one address only closes its own newest connections.
func TestLimiter(t *testing.T) {
	var closed []string
	l := connlimit.Limiter{Limit: 3}
	flood, other := netip.MustParseAddr("192.0.2.66"), netip.MustParseAddr("192.0.2.7")
	add := func(from netip.Addr, name string) closer {
		c := closer{name, &closed}
		l.Add(from, c)
		return c
	}
	first := add(flood, "1")
	add(flood, "2")
	add(other, "a")
	third := add(flood, "3")
	if !slices.Equal(closed, []string{"3"}) {
		t.Fatalf("closed %v, want the newest one of the flood", closed)
	}
	l.Remove(flood, third)
	l.Remove(flood, third) // again: nothing happens
	add(other, "b")
	if !slices.Equal(closed, []string{"3", "b"}) && !slices.Equal(closed, []string{"3", "2"}) {
		t.Fatalf("closed %v", closed)
	}
	l.Remove(flood, first)
	l.Remove(other, closer{"b", &closed})
	closed = nil
	add(other, "c")
	if len(closed) != 0 {
		t.Errorf("closed %v although there was room", closed)
	}
}

// TestListen checks that connections from loopback, which servers use for the API of a node, do not
// count.
func TestListen(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := connlimit.Listen(tcp, 1)
	defer l.Close()
	for range 3 {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		if _, err := client.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if n, err := server.Read(make([]byte, 1)); n != 1 || err != nil {
			t.Errorf("read %d, %v", n, err)
		}
	}
}

// TestLimiterCountsNetworks checks that an IPv6 host does not get more connections by using many of
// its addresses.
func TestLimiterCountsNetworks(t *testing.T) {
	for _, tt := range []struct {
		name  string
		from  []string
		close string
	}{
		{"one IPv6 network", []string{"2001:db8::1", "2001:db8:0:1::1", "2001:db8::2", "2001:db8:0:2::1"}, "2"},
		{"IPv4 addresses", []string{"192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.3"}, "2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var closed []string
			l := connlimit.Limiter{Limit: 3}
			for i, from := range tt.from {
				l.Add(netip.MustParseAddr(from), closer{strconv.Itoa(i), &closed})
			}
			if !slices.Equal(closed, []string{tt.close}) {
				t.Errorf("closed %v, want the newest one of the client with two connections, %s", closed, tt.close)
			}
		})
	}
}

// TestLimiterFindsClientWithMost compares the choice with a search through all clients.
func TestLimiterFindsClientWithMost(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l := connlimit.Limiter{Limit: 40}
	open := map[netip.Addr][]*conn{}
	for range 20_000 {
		from := netip.AddrFrom4([4]byte{192, 0, 2, byte(random.IntN(12))})
		if list := open[from]; len(list) > 0 && random.IntN(2) == 0 {
			i := random.IntN(len(list))
			l.Remove(from, list[i])
			open[from] = slices.Delete(list, i, i+1)
			continue
		}
		added, count, most := &conn{}, 0, 0
		open[from] = append(open[from], added)
		for _, list := range open {
			count, most = count+len(list), max(most, len(list))
		}
		l.Add(from, added)
		var closed int
		for addr, list := range open {
			if newest := len(list) - 1; newest >= 0 && list[newest].closed {
				if len(list) != most {
					t.Fatalf("closed a connection of a client with %d, but another one has %d", len(list), most)
				}
				l.Remove(addr, list[newest])
				open[addr] = list[:newest]
				closed++
			}
		}
		if want := max(count-l.Limit, 0); closed != want {
			t.Fatalf("closed %d of %d connections, want %d", closed, count, want)
		}
	}
}

type conn struct{ closed bool }

func (c *conn) Close() error { c.closed = true; return nil }

// BenchmarkFlood adds and removes 100,000 connections of one client. Their handshakes time out in
// the order in which they were opened.
func BenchmarkFlood(b *testing.B) {
	from := netip.MustParseAddr("192.0.2.1")
	conns := make([]conn, 100_000)
	for b.Loop() {
		l := connlimit.Limiter{Limit: len(conns)}
		for i := range conns {
			l.Add(from, &conns[i])
		}
		for i := range conns {
			l.Remove(from, &conns[i])
		}
	}
}

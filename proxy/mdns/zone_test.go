package mdns

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"skiff/internal/protocol/dnsconfig"
)

func addrs(list string) (all []netip.Addr) {
	for text := range strings.FieldsSeq(list) {
		all = append(all, netip.MustParseAddr(text))
	}
	return all
}

// bench runs a zone in virtual time, without randomness.
type bench struct {
	*testing.T
	zone *zone
	now  time.Time
	sent []string
}

var neighbour = netip.MustParseAddrPort("192.0.2.9:5353")

// newBench has wiki.local with this node's 192.0.2.1, and another node's 192.0.2.2.
func newBench(t *testing.T) *bench {
	b := &bench{T: t, zone: newZone(func(time.Duration) time.Duration { return 0 }), now: time.Unix(1000, 0)}
	b.set(claim{addresses: addrs("192.0.2.1"), known: addrs("192.0.2.1 192.0.2.2"), hasIPv4: true})
	return b
}

func (b *bench) set(c claim) { b.note(b.zone.set(b.now, map[string]claim{"wiki.local.": c})) }

func (b *bench) note(list []*dns.Msg) {
	for _, msg := range list {
		kind := "probe"
		if msg.Response {
			kind = map[bool]string{true: "goodbye", false: "answer"}[msg.Answer[0].Header().Ttl == 0]
		}
		b.sent = append(b.sent, kind)
	}
}

// expect lets time pass, and compares what has been sent since the last call.
func (b *bench) expect(d time.Duration, want string) {
	b.Helper()
	end := b.now.Add(d)
	for !b.zone.next.IsZero() && !b.zone.next.After(end) {
		b.now = b.zone.next
		b.note(b.zone.step(b.now))
	}
	if got := strings.Join(b.sent, " "); got != want {
		b.Fatalf("sent %q, want %q", got, want)
	}
	b.now, b.sent = end, nil
}

const wholeStart = "probe probe probe answer answer"

func record(address string, seconds uint32) []dns.RR {
	return addressRecords("Wiki.local.", addrs(address), dns.ClassINET, seconds)
}

func question(qtype, class uint16) *dns.Msg {
	return &dns.Msg{Question: []dns.Question{{Name: "Wiki.local.", Qtype: qtype, Qclass: class}}}
}

func (b *bench) hearQuery(cached, probed []dns.RR) {
	msg := question(dns.TypeA, dns.ClassINET)
	msg.Answer, msg.Ns = cached, probed
	b.zone.hear(b.now, msg, neighbour)
}

func (b *bench) hearResponse(records []dns.RR) {
	b.zone.hear(b.now, &dns.Msg{Response: true, Answer: records}, neighbour)
}

func TestAnswers(t *testing.T) {
	b := newBench(t)
	b.expect(0, "probe")
	b.hearQuery(nil, nil)
	b.hearQuery(nil, record("192.0.2.2", ttl))
	b.hearResponse(record("192.0.2.2", ttl))
	b.expect(time.Hour, "probe probe answer answer")
	b.hearQuery(record("192.0.2.1", ttl), nil)
	b.expect(time.Hour, "")
	b.hearQuery(record("192.0.2.1", 1), nil)
	b.expect(0, "answer")
	for range 100 {
		b.hearQuery(nil, nil)
		b.expect(time.Millisecond, "")
	}
	b.expect(time.Hour, "answer")
	b.set(claim{addresses: addrs("192.0.2.3"), known: addrs("192.0.2.3"), shared: true})
	b.expect(time.Hour, "goodbye answer")
	b.hearQuery(nil, nil)
	b.expect(minDelay/2, "")
	b.hearResponse(record("192.0.2.3", ttl))
	b.expect(time.Hour, "")
	b.note(b.zone.set(b.now, nil))
	b.hearQuery(nil, nil)
	b.expect(time.Hour, "goodbye")
}

func TestRivals(t *testing.T) {
	b := newBench(t)
	lost := func(want bool) {
		t.Helper()
		if got := b.zone.rivals(); (got["wiki.local"] == neighbour.Addr()) != want {
			t.Fatalf("rivals: %v", got)
		}
	}
	b.expect(0, "probe")
	b.hearResponse(record("2001:db8::9", 120))
	b.hearQuery(nil, nil)
	b.expect(retryAfter-1, "")
	b.expect(1, "probe")
	lost(true)
	b.hearResponse(record("2001:db8::9", 120))
	b.hearResponse(record("2001:db8::9", 0))
	b.expect(5*time.Second, wholeStart)
	lost(false)

	// A name is defended against a probe, and against a response that nobody repeats.
	b.hearQuery(nil, record("192.0.2.9", 120))
	b.expect(0, "answer")
	b.hearResponse(record("192.0.2.9", 120))
	b.expect(time.Hour, wholeStart)
	b.zone.hear(b.now, &dns.Msg{Response: true, Answer: record("192.0.2.9", 120)}, netip.AddrPortFrom(neighbour.Addr(), 40000))
	b.expect(time.Hour, "")
	lost(false)

	// Two networks are joined, and both devices probe.
	b.hearResponse(record("192.0.2.9", 120))
	b.hearQuery(nil, record("192.0.2.9", 120))
	b.expect(courtesy-1, "")
	b.expect(1, "probe")
	b.hearResponse(record("192.0.2.9", 120))
	lost(true)
}

func TestUnicastReplies(t *testing.T) {
	b := newBench(t)
	b.expect(time.Hour, wholeStart)
	const absent = "[wiki.local.\t10\tIN\tNSEC\twiki.local. A]"
	resolver := netip.AddrPortFrom(neighbour.Addr(), 40000)
	for qtype, want := range map[uint16]string{dns.TypeA: "[Wiki.local.\t10\tIN\tA\t192.0.2.1] " + absent, dns.TypeAAAA: "[] " + absent} {
		msg := question(qtype, dns.ClassINET)
		msg.Id = 7
		if reply := b.zone.hear(b.now, msg, resolver); reply.Id != 7 || len(reply.Question) != 1 || fmt.Sprint(reply.Answer, reply.Extra) != want {
			t.Errorf("a resolver gets %v", reply)
		}
	}
	b.expect(time.Hour, "")
	if reply := b.zone.hear(b.now, question(dns.TypeAAAA, dns.ClassINET|unicastResponse), neighbour); reply.Answer[0].Header().Class != dns.ClassINET|cacheFlush {
		t.Errorf("a phone gets %v", reply)
	}
}

func TestManyNames(t *testing.T) {
	b, claims := newBench(t), map[string]claim{}
	for i := range 1000 {
		claims[fmt.Sprintf("name-%d.local.", i)] = claim{addresses: addrs("192.0.2.1 2001:db8::1"), hasIPv4: true, hasIPv6: true}
	}
	for b.zone.set(b.now, claims); !b.zone.next.IsZero(); {
		list, records := b.zone.step(b.zone.next), 0
		for _, msg := range list {
			if packet, err := msg.Pack(); err != nil || len(packet) > maxSent {
				t.Fatalf("%d bytes, %v", len(packet), err)
			}
			records += len(msg.Answer) + len(msg.Ns)
		}
		if records != 2000 || len(list) > 100 {
			t.Errorf("%d records in %d packets", records, len(list))
		}
	}
}

func TestPlan(t *testing.T) {
	on := func(index int, prefix string, lan bool) iface {
		return iface{index: index, name: "link", addresses: []netip.Prefix{netip.MustParsePrefix(prefix)}, lan: lan, connected: true}
	}
	all := []iface{on(1, "192.0.2.1/24", true), on(2, "198.51.100.1/24", true), on(3, "100.64.0.1/32", false), on(4, "10.42.0.1/24", true)}
	for _, tc := range []struct{ addresses, home, want string }{
		{"192.0.2.1 192.0.2.2", "", "1[192.0.2.1]"},
		{"192.0.2.2", "192.0.2.1", ""},
		{"192.0.2.240 198.51.100.240", "192.0.2.1", "1[192.0.2.240]2[198.51.100.240]"},
		{"203.0.113.1", "192.0.2.1", "1[203.0.113.1]"},
		{"203.0.113.1", "", ""},
		{"203.0.113.2", "192.0.2.1", ""},
		{"100.64.0.1", "", "error"},
	} {
		table := &dnsconfig.Table{Nodes: addrs("192.0.2.1 192.0.2.2 100.64.0.1 203.0.113.2"), Names: []dnsconfig.Name{{Name: "wiki.local", Addresses: addrs(tc.addresses)}}}
		wanted, err := plan(table, nil, all, addrs(tc.home))
		got := map[bool]string{true: "error"}[err != nil]
		for _, index := range slices.Sorted(maps.Keys(wanted)) {
			if c, ok := wanted[index]["wiki.local."]; ok {
				got += fmt.Sprintf("%d%v", index, c.addresses)
			}
		}
		if got != tc.want {
			t.Errorf("%s at home at %q: %s, want %s", tc.addresses, tc.home, got, tc.want)
		}
	}
}

func FuzzHear(f *testing.F) {
	for _, msg := range []*dns.Msg{question(dns.TypeANY, dns.ClassINET|unicastResponse), {Response: true, Answer: record("192.0.2.9", 1)}} {
		packet, _ := msg.Pack()
		f.Add(packet, uint16(port))
	}
	f.Fuzz(func(t *testing.T, packet []byte, from uint16) {
		b := newBench(t)
		b.expect(time.Hour, wholeStart)
		var msg dns.Msg
		_ = msg.Unpack(packet)
		b.zone.hear(b.now, &msg, netip.AddrPortFrom(neighbour.Addr(), from))
		b.zone.step(b.now.Add(time.Hour))
	})
}

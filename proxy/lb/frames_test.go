package lb

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"skiff/proxy/service"
)

var someMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}

func TestAdvertisement(t *testing.T) {
	sent := advertisement{node: 7, revision: 1 << 40, claims: []claim{{releasing, 3, netip.MustParseAddr("2001:db8::1")}}}
	for a := vip; len(sent.claims) <= maxClaims; a = a.Prev() {
		sent.claims = append(sent.claims, claim{owning, 1 << 31, a})
	}
	var claims []claim
	for _, b := range sent.marshal() {
		got, ok := parseAdvertisement(append(b, 0, 0, 0))
		if !ok || got.node != sent.node || got.revision != sent.revision {
			t.Fatalf("got %+v, %t", got, ok)
		}
		if _, ok := parseAdvertisement(b[:len(b)-1]); ok {
			t.Error("a truncated frame is accepted")
		}
		claims = append(claims, got.claims...)
	}
	if !slices.Equal(claims, sent.claims) {
		t.Errorf("got %v, want %v", claims, sent.claims)
	}
}

// solicitation returns a neighbour solicitation. change is applied before the checksum is computed.
func solicitation(change func([]byte)) []byte {
	b := neighbourAdvertisement(someMAC, netip.MustParseAddr("2001:db8::1"), someMAC, netip.MustParseAddr("2001:db8::2"), 0).payload
	b[ipv6HeaderSize], b[ipv6HeaderSize+2], b[ipv6HeaderSize+3] = typeSolicitation, 0, 0
	change(b)
	binary.BigEndian.PutUint16(b[ipv6HeaderSize+2:], checksum(b))
	return b
}

func TestQuestions(t *testing.T) {
	valid := solicitation(func([]byte) {})
	for _, c := range []struct {
		name    string
		parse   func([]byte, net.HardwareAddr) (question, bool)
		payload []byte
		want    bool
	}{
		{"request", parseARP, arpFrame(arpRequest, someMAC, vip.Next(), someMAC, vip).payload, true},
		{"probe", parseARP, arpFrame(arpRequest, someMAC, netip.IPv4Unspecified(), someMAC, vip).payload, true},
		{"reply", parseARP, arpFrame(arpReply, someMAC, vip.Next(), someMAC, vip).payload, false},
		{"announcement", parseARP, announcements(vip, someMAC)[0].payload, false},
		{"solicitation", parseSolicitation, valid, true},
		{"truncated", parseSolicitation, valid[:len(valid)-1], false},
		{"damaged", parseSolicitation, append(slices.Clone(valid[:len(valid)-1]), 99), false},
		{"routed", parseSolicitation, solicitation(func(b []byte) { b[7]-- }), false},
		{"from a group", parseSolicitation, solicitation(func(b []byte) { b[8] = 0xff }), false},
	} {
		if _, got := c.parse(c.payload, someMAC); got != c.want {
			t.Errorf("%s: accepted is %t", c.name, got)
		}
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(solicitation(func([]byte) {}))
	f.Add(arpFrame(arpRequest, someMAC, vip.Next(), someMAC, vip).payload)
	f.Add(advertisement{claims: []claim{{owning, 1, vip}}}.marshal()[0])
	f.Fuzz(func(_ *testing.T, b []byte) {
		parseAdvertisement(b)
		for _, parse := range []func([]byte, net.HardwareAddr) (question, bool){parseARP, parseSolicitation} {
			if q, ok := parse(b, someMAC); ok {
				q.answer(someMAC)
			}
		}
	})
}

func TestParseSCTP(t *testing.T) {
	const list = " ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS\n0000 0000 2   10  29   3868      0 21000 192.0.2.1 \n"
	if got, err := parseSockets(strings.NewReader(list), service.SCTP); err != nil || len(got) != 1 || got[0].Port() != 3868 {
		t.Errorf("got %v, %v", got, err)
	}
}

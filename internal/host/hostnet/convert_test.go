package hostnet

import (
	"net"
	"net/netip"
	"testing"
)

func TestConversions(t *testing.T) {
	for want, n := range map[string]*net.IPNet{
		"10.1.2.3/8":     {IP: net.IP{10, 1, 2, 3}, Mask: net.CIDRMask(8, 32)},
		"10.1.2.4/16":    {IP: net.ParseIP("10.1.2.4"), Mask: net.CIDRMask(16, 32)},
		"10.1.2.5/24":    {IP: net.ParseIP("10.1.2.5"), Mask: net.CIDRMask(120, 128)},
		"2001:db8::1/64": {IP: net.ParseIP("2001:db8::1"), Mask: net.CIDRMask(64, 128)},
	} {
		got, ok := InterfaceAddrOf(n)
		masked, _ := PrefixOf(n)
		if !ok || got.String() != want || IPNet(got).String() != want || masked != netip.MustParsePrefix(want).Masked() {
			t.Errorf("%s: got %s, %s and %s", want, got, IPNet(got), masked)
		}
	}
	for _, n := range []*net.IPNet{nil, {}} {
		if p, ok := PrefixOf(n); ok {
			t.Errorf("%#v: got %s", n, p)
		}
	}
}

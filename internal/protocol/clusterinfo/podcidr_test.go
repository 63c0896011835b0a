package clusterinfo

import (
	"net/netip"
	"testing"
)

func TestBlocks(t *testing.T) {
	ranges := []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16"), netip.MustParsePrefix("fd42::/56")}
	for _, c := range []struct {
		prefix          string
		isBlock, within bool
	}{
		{"10.42.7.0/24", true, true},
		{"fd42:0:0:7::/64", true, true},
		{"10.42.0.0/16", false, true},
		{"10.42.7.0/25", false, true},
		{"10.42.0.0/15", false, false},
		{"10.43.7.0/24", false, false},
		{"0.0.0.0/0", false, false},
		{"8.0.0.0/7", false, false},
		{"fd43::/64", false, false},
		{"::ffff:10.42.7.0/120", false, false},
	} {
		p := netip.MustParsePrefix(c.prefix)
		if is, within := IsPodCIDR(ranges, p), Within(ranges, p); is != c.isBlock || within != c.within {
			t.Errorf("%s: is a block: %v, is within the ranges: %v", p, is, within)
		}
	}
}

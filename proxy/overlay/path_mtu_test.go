package overlay

import (
	"net/netip"
	"testing"
)

func TestRouteMTU(t *testing.T) {
	v4, v6 := netip.MustParsePrefix("10.42.1.0/24"), netip.MustParsePrefix("fd00:42::/64")
	for name, c := range map[string]struct {
		own, published int
		block          netip.Prefix
		want           int
	}{
		"both usual":           {1450, 0, v4, 0},
		"the other on PPPoE":   {1450, 1442, v4, 1442},
		"this one on PPPoE":    {1442, 0, v4, 0},
		"this one jumbo":       {8950, 0, v4, 1450},
		"both jumbo":           {8950, 8950, v4, 0},
		"too small":            {1450, 1, v4, 576},
		"too small, with IPv6": {1450, 1000, v6, 1280},
	} {
		if got := (planner{mode: VXLAN, mtu: c.own}).routeMTU(Node{MTU: c.published}, c.block); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

package nft

import (
	"net/netip"
	"testing"
	"time"

	"skiff/proxy/service"
)

func TestUnusedChainsAreRemoved(t *testing.T) {
	inNamespace(t)
	f, steady := frontend("198.51.100.1:80", service.TCP), backend("10.42.0.5:80")
	steady.Internal, steady.Sources = backend("10.42.0.5:80", "10.42.0.6:80").Endpoints, []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	table := newTable(t, service.Rules{frontend("198.51.100.2:80", service.TCP): steady})
	chains := func() int {
		list, err := table.conn.ListChains()
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}
	before := chains()
	var old *service.Backend
	for i := range 20 {
		b := *steady
		b.Affinity, b.Sources = time.Duration(1+i)*time.Second, nil
		ranges := maxUnused
		if i == 0 {
			ranges = service.NamespaceBudget / 32 // as many as a namespace can have
		}
		for j := range ranges {
			b.Sources = append(b.Sources, netip.PrefixFrom(netip.AddrFrom4([4]byte{172, byte(i), byte(j >> 8), byte(j)}), 32))
		}
		if err := table.Apply([]service.Change{{Frontend: f, Old: old, New: &b}}); err != nil {
			t.Fatal(err)
		}
		old = &b
	}
	if added := chains() - before; added != 3 {
		t.Errorf("%d chains were added, want those for sources, external and internal traffic", added)
	}
}

package k3s

import (
	"net/netip"
	"testing"

	"skiff/internal/host/hostnet"
)

func TestNetworksOfK3s(t *testing.T) {
	for _, c := range []struct {
		key, network, link string
		routed, want       bool
	}{
		{"cluster-cidr", "10.42.1.0/24", "cni0", false, true},
		{"cluster-cidr", "10.42.0.0/16", "flannel-wg", false, true},
		{"cluster-cidr", "10.42.0.0/24", "eth0", true, true},    // host-gw
		{"cluster-cidr", "10.42.0.0/24", "wlan0", false, false}, // a hotspot of NetworkManager
		{"cluster-cidr", "10.0.0.0/8", "eth0", true, false},
		{"service-cidr", "10.42.0.1/32", "kube-ipvs0", false, true},
		{"service-cidr", "10.42.0.0/16", "tailscale0", false, false},
	} {
		conflict := hostnet.Conflict{Key: c.key, Range: netip.MustParsePrefix("10.42.0.0/16"), Network: netip.MustParsePrefix(c.network), Link: c.link, Routed: c.routed}
		if (&Node{}).Leftovers().Has(conflict) != c.want {
			t.Errorf("wrong: %+v", c)
		}
	}
}

func TestUsesSocket(t *testing.T) {
	n := &Node{root: t.TempDir()}
	for path, want := range map[string]bool{"/run/k3s/containerd/containerd.sock": true, "/run/k3s/containerd": true, "/run/k3s": true, "/run": false, "/run/k3s/other": false} {
		if n.UsesSocket(n.path(path)) != want {
			t.Errorf("%s: want %t", path, want)
		}
	}
}

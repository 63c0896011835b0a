package agent

import (
	"net/netip"
	"slices"
	"testing"

	"skiff/internal/protocol/clusterinfo"
)

// TestDNSOfAnotherProgram checks that pods use the DNS server at its service address, and that the
// node does not serve DNS itself.
func TestDNSOfAnotherProgram(t *testing.T) {
	asked := []netip.Addr{netip.MustParseAddr("10.43.0.10")}
	n := (&Config{}).nodeConfig(nil, clusterinfo.Info{PodDNS: asked})
	if !slices.Equal(n.Kubelet.ClusterDNS, asked) || !n.Proxy.DisableDNS {
		t.Errorf("pods use %v; DNS on the node is disabled: %v", n.Kubelet.ClusterDNS, n.Proxy.DisableDNS)
	}
}

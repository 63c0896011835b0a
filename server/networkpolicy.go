package server

import (
	"skiff/proxy/overlay"
	"skiff/server/cluster/networkpolicyfeed"
)

// networkPolicyFeed returns what serves the network policies to nodes.
func (cp *controlPlane) networkPolicyFeed() *networkpolicyfeed.Feed {
	return networkpolicyfeed.New(networkpolicyfeed.Config{
		Informers: cp.informers, Dynamic: cp.custom, Definitions: cp.crds, IsServer: cp.state.store.IsServer,
		ClusterDNS: cp.cfg.dnsAddresses(), Routed: cp.cfg.Overlay == overlay.HostGW || cp.cfg.Overlay == overlay.None,
		Events: cp.events.NewRecorder("network-policy"), Disabled: cp.cfg.Disabled("network-policy"),
	})
}

package server

import (
	"net/netip"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/node"
	"skiff/internal/protocol/clusterinfo"
)

// clusterInfo returns the part of the cluster information for nodes that comes from the
// configuration.
func (c *Config) clusterInfo() clusterinfo.Info {
	info := clusterinfo.Info{
		ClusterCIDRs: c.ClusterCIDRs, ServiceCIDRs: c.ServiceCIDRs,
		PodDNS: c.ClusterDNS, ClusterDomain: c.ClusterDomain,
		Overlay:                string(c.Overlay),
		NodeMonitorGracePeriod: c.NodeLoss.MonitorGrace,
	}
	if !c.Disabled("dns") {
		info.ClusterDNS = c.ClusterDNS
	}
	return info
}

// clusterInfo returns the cluster information that is published to nodes.
func (cp *controlPlane) clusterInfo() clusterinfo.Info {
	info := cp.cfg.clusterInfo()
	info.AddedServiceCIDRs = cp.addedServiceCIDRs()
	for _, at := range cp.servers() {
		info.Servers = append(info.Servers, "https://"+at)
	}
	p := cp.state.pki
	info.ClientCA, info.ServerCA, info.KubeletCA = p.Client.PEM(), p.Server.PEM(), p.Kubelet.PEM()
	if g := cp.caRotation.Generation(); g > 0 { // the first generation has no name
		info.Authorities = strconv.FormatInt(g, 10)
	}
	return info
}

// nodeConfig returns the configuration of this server's node.
func (c *Config) nodeConfig(ips []netip.Addr) node.Config {
	options := c.Node
	options.TLS = c.API.TLS
	cfg := options.ConfigFor(c.DataDir, c.NodeName, ips, c.clusterInfo())
	cfg.ReservedPorts, cfg.OnTrial = c.reservedPorts(), c.Upgrader.OnTrial()
	cfg.Proxy.DisableServices = c.Disabled("proxy")
	cfg.DisableProxy = cfg.Proxy.DisableServices && cfg.Proxy.DisableDNS
	return cfg
}

// reservedPorts returns the host ports that pods and services must not use.
func (c *Config) reservedPorts() []corev1.ContainerPort {
	return node.ReservedPorts(string(c.Overlay), uint16(c.HTTPSPort))
}

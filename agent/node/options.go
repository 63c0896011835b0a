package node

import (
	"cmp"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/localvolume"
	"skiff/internal/host/hostnet"
	"skiff/internal/network/tlsconfig"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/tracing"
	"skiff/proxy"
)

// Options are the user's settings for a node, in a server or an agent.
type Options struct {
	// ContainerRuntimeEndpoint is the CRI socket of an external container runtime. If empty, the
	// node runs the embedded containerd.
	ContainerRuntimeEndpoint string
	// ContainerdSocket is the path of a socket at which other programs on the box can use the embedded
	// containerd; "" for none.
	ContainerdSocket string
	// NRISocket is like ContainerdSocket, for NRI plugins.
	NRISocket string
	CNI       CNIDirs
	// Interface is the name of the link whose addresses the node uses; "" means any.
	Interface string
	// MTU is the MTU of the pods' links; 0 means the largest that fits.
	MTU int
	// NoMasquerade has the destinations that see the addresses of pods instead of the node's.
	NoMasquerade []netip.Prefix
	// Labels and Taints are set when the node registers.
	Labels map[string]string
	Taints []corev1.Taint
	// Cloud is for nodes that a cloud controller manager initializes.
	Cloud kubelet.CloudConfig
	// Volumes configures the local persistent volumes.
	Volumes localvolume.Options
	// Kubelet holds the options that upstream's kubelet has, too.
	Kubelet kubelet.Options
	// TLS configures the node's API.
	TLS tlsconfig.Options
	// Traces sends the spans of the whole process. It is nil if tracing is off.
	Traces *tracing.Exporter
}

// Selector returns what chooses the node's addresses in a cluster with these ranges.
func (o Options) Selector(ranges ...[]netip.Prefix) hostnet.Selector {
	return hostnet.Selector{Ranges: slices.Concat(ranges...), Link: o.Interface}
}

// ConfigFor returns the configuration of a node with these addresses in the cluster described by
// info.
func (o Options) ConfigFor(dataDir, name string, ips []netip.Addr, info clusterinfo.Info) Config {
	return Config{
		DataDir:         dataDir,
		RuntimeEndpoint: o.ContainerRuntimeEndpoint, ContainerdSocket: o.ContainerdSocket, NRISocket: o.NRISocket,
		CNI: o.CNI, OtherPodNetwork: info.DisablePodNetwork,
		Overlay:       info.ActiveOverlay(),
		MTU:           o.MTU,
		ReservedPorts: ReservedPorts(info.Overlay, portsOf(info.Servers)...),
		Logger:        slog.Default(),
		Kubelet: kubelet.Config{
			NodeName: name, NodeIPs: ips, Labels: o.Labels, Taints: o.Taints, Cloud: o.Cloud, Volumes: o.Volumes,
			ClusterDNS: info.PodDNS, ClusterDomain: info.ClusterDomain, DataDir: dataDir, Port: kubelet.DefaultPort,
			LeaseDuration: info.NodeMonitorGracePeriod, Options: o.Kubelet, TLS: o.TLS, RuntimeEndpoint: o.criSocket(), Traces: o.Traces,
		},
		Proxy: proxy.Config{
			NodeName: name, NodeIPs: ips, PodCIDRs: info.ClusterCIDRs, ServiceCIDRs: info.ServiceCIDRs, AddedServiceCIDRs: info.AddedServiceCIDRs,
			ClusterDNS: info.ClusterDNS, ClusterDomain: info.ClusterDomain,
			DisableServices: info.DisableProxy, KeepPodSources: !info.Masquerades(), NoMasquerade: o.NoMasquerade,
			DisableDNS: len(info.ClusterDNS) == 0, ResolvConf: o.Kubelet.ResolvConf,
		},
	}
}

// criSocket returns the URL at which other programs reach the node's runtime, "" if they cannot.
func (o Options) criSocket() string {
	if path := strings.TrimPrefix(cmp.Or(o.ContainerRuntimeEndpoint, o.ContainerdSocket), "unix://"); path != "" {
		return "unix://" + path
	}
	return ""
}

// portsOf returns the ports in the servers' URLs, https://HOST:PORT.
func portsOf(servers []string) (ports []uint16) {
	for _, s := range servers {
		u, err := url.Parse(s)
		if err != nil {
			continue // clusterinfo has validated them
		}
		if port, err := strconv.ParseUint(u.Port(), 10, 16); err == nil && !slices.Contains(ports, uint16(port)) {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

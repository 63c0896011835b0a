package ingressconfig

import "net/netip"

// SourcesAnnotation is the annotation in which a Node describes the sources of its connections, as Sources in JSON.
const SourcesAnnotation = "skiff.io/sources"

// MaxSourceAddresses limits Sources.Addresses.
const MaxSourceAddresses = 64

// Sources describes the connections that come from a node (docs/internals/adr/0056-enforced-or-closed.md).
type Sources struct {
	// Addresses are those that the box can give to the connections of others.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// ByPort means that the source port tells whose connection it is: see PodPorts.
	ByPort bool `json:"byPort,omitempty"`
}

// Node is a node of the cluster, as a client of the proxy.
type Node struct {
	Sources
	// Pods are the address blocks of its pods.
	Pods []netip.Prefix `json:"pods,omitempty"`
}

// PortRange includes both ends.
type PortRange struct{ First, Last uint16 }

// Contains reports whether a port is in the range.
func (r PortRange) Contains(port uint16) bool { return r.First <= port && port <= r.Last }

// The source ports of TCP connections that leave a node with its address. OwnPorts are those that Linux gives to the
// box's programs by default. ForwardedPorts are for clients outside of the cluster whom a service or the proxy forwards.
var (
	PodPorts       = PortRange{1024, 20479}
	ForwardedPorts = PortRange{20480, 32767}
	OwnPorts       = PortRange{32768, 65535}
)

package cni

import (
	"encoding/json"
	"fmt"
	"net/netip"

	"github.com/containernetworking/cni/pkg/types"

	"skiff/runtime/cni/attach"
	"skiff/runtime/cni/hostport"
	"skiff/runtime/cni/ipam"
	"skiff/runtime/instance"
)

// PluginType is the plugin's name in network configurations, and the name of its executable.
const PluginType = "skiff-cni"

// NetConf is the configuration that the plugin reads from standard input.
type NetConf struct {
	types.PluginConf

	// Bridge is the bridge that pods are attached to. The plugin creates it.
	Bridge string `json:"bridge"`
	// MTU is the MTU of the bridge and the pods' links; 0 means the kernel's default.
	MTU int `json:"mtu,omitempty"`
	// StateDir holds the allocated addresses.
	StateDir string `json:"stateDir"`
	// HistoryDir records which pod had which address, across reboots. If empty, nothing is
	// recorded.
	HistoryDir string `json:"memoryDir,omitempty"`
	// Table is the nftables table for host ports.
	Table string `json:"table"`
	// Reserved describes what host ports cannot use.
	Reserved hostport.Reserved `json:"reserved"`
	// Ranges has one subnet per address family. The pod's primary address is from the first.
	Ranges []RangeConf `json:"ranges"`
	// ClusterCIDRs contain the pods of all nodes. A pod's address has the mask of the one that it is in, or else
	// that of its subnet.
	ClusterCIDRs []netip.Prefix `json:"clusterCIDRs,omitempty"`

	RuntimeConfig struct {
		PortMappings []PortMapping    `json:"portMappings,omitempty"`
		Bandwidth    attach.Bandwidth `json:"bandwidth"`
	} `json:"runtimeConfig"`
}

// RangeConf is a subnet and its gateway, which defaults to the subnet's first address.
type RangeConf struct {
	Subnet  string `json:"subnet"`
	Gateway string `json:"gateway,omitempty"`
}

// PortMapping is an entry of the portMappings capability, as defined by CNI's conventions.
type PortMapping struct {
	HostPort      uint16 `json:"hostPort"`
	ContainerPort uint16 `json:"containerPort"`
	Protocol      string `json:"protocol"`
	HostIP        string `json:"hostIP,omitempty"`
}

// ParseNetConf parses and validates a plugin configuration. Its errors have one line and name the field.
func ParseNetConf(data []byte) (*NetConf, []ipam.Range, error) {
	c := &NetConf{}
	if err := json.Unmarshal(data, c); err != nil {
		return nil, nil, types.NewError(types.ErrDecodingFailure, fmt.Sprintf("network configuration is not valid JSON for %s: %v", PluginType, err), "")
	}
	ranges, err := c.check()
	if err != nil {
		return nil, nil, types.NewError(types.ErrInvalidNetworkConfig, fmt.Sprintf("network %q: %v", c.Name, err), "")
	}
	return c, ranges, nil
}

// ParseForDel returns what is needed to remove an attachment. Multus 4.3 only passes the standard fields to DEL; then the
// rest follows from the network's name.
func ParseForDel(data []byte) (Config, error) {
	var c NetConf
	if json.Unmarshal(data, &c) == nil && c.Bridge == "" {
		if in := instance.Of(instance.DefaultDataDir); c.Name == in.Network() {
			return ConfigForInstance(in), nil
		}
		if in, ok := instance.OfBridge(c.Name); ok { // other instances have one name for both
			return ConfigForInstance(in), nil
		}
	}
	_, _, err := ParseNetConf(data)
	return Config{Bridge: c.Bridge, Table: c.Table, StateDir: c.StateDir}, err
}

// MaskOf returns the length of the mask for the addresses of a subnet.
func (n *NetConf) MaskOf(subnet netip.Prefix) int {
	bits := subnet.Bits()
	for _, p := range n.ClusterCIDRs {
		if p.Contains(subnet.Addr()) {
			bits = min(bits, p.Bits())
		}
	}
	return bits
}

func (n *NetConf) check() ([]ipam.Range, error) {
	if err := checkLinkName(n.Bridge); err != nil {
		return nil, fmt.Errorf("bridge: %w", err)
	}
	switch {
	case n.StateDir == "":
		return nil, fmt.Errorf("stateDir is missing")
	case n.Table == "":
		return nil, fmt.Errorf("table is missing")
	case n.MTU != 0 && (n.MTU < 576 || n.MTU > 65535):
		return nil, fmt.Errorf("mtu: %d is not between 576 and 65535", n.MTU)
	case len(n.Ranges) == 0:
		return nil, fmt.Errorf("ranges is empty: no subnet to allocate addresses from")
	case len(n.Ranges) > 2:
		return nil, fmt.Errorf("ranges has %d entries, expected at most one per address family", len(n.Ranges))
	}
	var ranges []ipam.Range
	for i, rc := range n.Ranges {
		r, err := rc.parse()
		if err != nil {
			return nil, fmt.Errorf("ranges[%d]: %w", i, err)
		}
		if i > 0 && ranges[0].Subnet.Addr().Is4() == r.Subnet.Addr().Is4() {
			return nil, fmt.Errorf("ranges[%d]: a second subnet of the same address family", i)
		}
		ranges = append(ranges, r)
	}
	return ranges, nil
}

func (rc RangeConf) parse() (ipam.Range, error) {
	subnet, err := netip.ParsePrefix(rc.Subnet)
	if err != nil {
		return ipam.Range{}, fmt.Errorf("subnet %q is not a CIDR", rc.Subnet)
	}
	if rc.Gateway == "" {
		return ipam.NewRange(subnet)
	}
	gw, err := netip.ParseAddr(rc.Gateway)
	if err != nil {
		return ipam.Range{}, fmt.Errorf("gateway %q is not an address", rc.Gateway)
	}
	r := ipam.Range{Subnet: subnet, Gateway: gw}
	return r, r.Validate()
}

func checkLinkName(name string) error {
	if name == "" {
		return fmt.Errorf("name is missing")
	}
	if len(name) > 15 {
		return fmt.Errorf("%q is too long for a link name, the limit is 15 bytes", name)
	}
	for _, r := range name {
		if r <= ' ' || r == '/' || r == ':' || r > '~' {
			return fmt.Errorf("%q is not a valid link name", name)
		}
	}
	return nil
}

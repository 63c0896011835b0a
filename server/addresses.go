package server

import (
	"errors"
	"net"
	"net/netip"
	"strconv"

	"skiff/agent/node"
	"skiff/internal/host/hostnet"
	"skiff/internal/pki"
	"skiff/server/cluster/membership"
)

// addresses are the addresses at which others reach this node and its server.
type addresses struct {
	*node.Addresses
	// advertised is the configured advertise address; invalid if none is set.
	advertised netip.Addr
	port       int
}

// checkBox returns an error if the box does not fit the configuration. The ranges of a cluster that this
// server joins are not known yet, so they are checked later.
func (c *Config) checkBox() error {
	if joined, _ := membership.Load(c.DataDir); c.Server == "" && joined.Store == "" { // openDataDir reports errors
		if err := c.checkNetworks(); err != nil {
			return err
		}
	}
	return errors.Join(hostnet.CheckOwn("node-ip", c.NodeIPs...), hostnet.CheckOwn("bind-address", c.BindAddress))
}

// checkNetworks returns an error if the box cannot use the cluster's ranges.
func (c *Config) checkNetworks() error {
	if c.Witness {
		return nil
	}
	return node.CheckHost(string(c.Overlay), c.ClusterCIDRs, c.ServiceCIDRs)
}

func (c *Config) findAddresses() (*addresses, error) {
	found, err := node.FindAddresses(c.NodeIPs, c.Node.Selector(c.ClusterCIDRs, c.ServiceCIDRs))
	return &addresses{Addresses: found, advertised: c.AdvertiseAddress, port: c.HTTPSPort}, err
}

// server returns the address at which others reach the server.
func (a *addresses) server() netip.Addr {
	if a.advertised.IsValid() {
		return a.advertised
	}
	return a.Get()[0]
}

// hostPort returns the server's address with its port.
func (a *addresses) hostPort() string {
	return net.JoinHostPort(a.server().String(), strconv.Itoa(a.port))
}

// url returns the URL of the API.
func (a *addresses) url() string { return "https://" + a.hostPort() }

// Address returns the address by which this configuration makes the node known.
func (c Config) Address() (netip.Addr, error) {
	switch {
	case c.AdvertiseAddress.IsValid():
		return c.AdvertiseAddress, nil
	case len(c.NodeIPs) > 0:
		return c.NodeIPs[0], nil
	}
	ips, err := c.Node.Selector(c.ClusterCIDRs, c.ServiceCIDRs).Find()
	if err != nil {
		return netip.Addr{}, err
	}
	return ips[0], nil
}

// servers returns the addresses (host:port) of the servers that answer, as far as this one knows.
// The leader knows all of them.
func (cp *controlPlane) servers() []string {
	if all := cp.state.store.Reachable(); len(all) > 1 {
		return all
	}
	return []string{cp.addrs.hostPort()}
}

// endpoints returns the addresses at which pods reach API servers. It leaves out loopback
// addresses, which in a pod mean the pod itself.
func (cp *controlPlane) endpoints() (addrs []netip.Addr) {
	for _, server := range cp.servers() {
		if a, err := netip.ParseAddrPort(server); err == nil && !a.Addr().IsLoopback() && int(a.Port()) == cp.cfg.HTTPSPort {
			addrs = append(addrs, a.Addr())
		}
	}
	return addrs
}

// addressChanged passes the new addresses to the components that do not look them up themselves.
func (cp *controlPlane) addressChanged(ips []netip.Addr) error {
	cp.state.store.AddressChanged()
	errs := []error{cp.serving.SetNames(cp.servingNames().Names())}
	cp.caRotation.Trigger()
	if cp.node != nil {
		errs = append(errs,
			cp.kubelet.SetNames(pki.KubeletServing(cp.cfg.NodeName, ips).Names),
			cp.node.SetNodeIPs(ips))
	}
	if cp.kubeconfig != nil {
		errs = append(errs, cp.kubeconfig.Write())
	}
	return errors.Join(errs...)
}

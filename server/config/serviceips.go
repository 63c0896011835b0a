package config

import (
	"fmt"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/server/controllers/kubedns"
)

// DefaultClusterDNS returns the default address of the cluster DNS: the tenth address of the first
// service range, as in other distributions.
func DefaultClusterDNS(serviceCIDRs []netip.Prefix) (netip.Addr, error) {
	if len(serviceCIDRs) == 0 {
		return netip.Addr{}, fmt.Errorf("cluster-dns: there is no service range to choose an address from")
	}
	cidr := serviceCIDRs[0].Masked()
	a := cidr.Addr()
	for range 10 {
		a = a.Next()
	}
	if !cidr.Contains(a) {
		return netip.Addr{}, fmt.Errorf("cluster-dns: %s has no tenth address, set another one in this range", cidr)
	}
	return a, nil
}

// completeClusterDNS sets the default DNS address, or checks the configured ones.
func (c *Config) completeClusterDNS() (errs []error) {
	if len(c.ClusterDNS) == 0 {
		a, err := DefaultClusterDNS(c.ServiceCIDRs)
		if err != nil {
			return []error{err}
		}
		c.ClusterDNS = []netip.Addr{a}
		return nil
	}
	for _, a := range c.ClusterDNS {
		if err := c.checkClusterDNS(a); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

func (c *Config) checkClusterDNS(a netip.Addr) error {
	for _, p := range c.ServiceCIDRs {
		switch {
		case !p.Contains(a):
		case a == p.Masked().Addr():
			return fmt.Errorf("cluster-dns: %s is the network address of %s, choose another one in this range", a, p)
		case a == firstAddress(p):
			return fmt.Errorf("cluster-dns: %s is the API server's service address, choose another one in %s", a, p)
		default:
			return nil
		}
	}
	return fmt.Errorf("cluster-dns: %s is not in the service range %s", a, FormatRanges(c.ServiceCIDRs))
}

// DNSAddresses returns the cluster IPs of the service kube-dns, at most one per family; none if the
// built-in DNS is disabled.
func (c *Config) DNSAddresses() (list []netip.Addr) {
	if c.Disabled.DNS {
		return nil
	}
	for _, a := range c.ClusterDNS {
		if !slices.ContainsFunc(list, func(b netip.Addr) bool { return a.Is4() == b.Is4() }) {
			list = append(list, a)
		}
	}
	return list
}

// ServiceOwners reserves the cluster IPs of the kubernetes and kube-dns services. Otherwise,
// another service of a new cluster could get one of them first.
func (c *Config) ServiceOwners() map[netip.Addr]types.NamespacedName {
	owners := map[netip.Addr]types.NamespacedName{}
	for _, p := range c.ServiceCIDRs {
		owners[firstAddress(p)] = types.NamespacedName{Namespace: metav1.NamespaceDefault, Name: "kubernetes"}
	}
	if !c.Disabled.DNS {
		for _, a := range c.ClusterDNS {
			owners[a] = types.NamespacedName{Namespace: kubedns.Namespace, Name: kubedns.Name}
		}
	}
	return owners
}

// APIServiceIPs returns the cluster IPs of the API server, one per range.
func (c *Config) APIServiceIPs() (ips []netip.Addr) {
	for _, p := range c.ServiceCIDRs {
		ips = append(ips, firstAddress(p))
	}
	return ips
}

// firstAddress returns the first usable address of a range. In a service range, it is the API
// server's.
func firstAddress(p netip.Prefix) netip.Addr { return p.Masked().Addr().Next() }

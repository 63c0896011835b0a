package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/internal/files/datadir"
	"skiff/internal/texts"
	"skiff/proxy/overlay"
)

func (c *Config) validateNetwork() (errs []error) {
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	for i, p := range c.ClusterCIDRs {
		c.ClusterCIDRs[i] = p.Masked()
		if p.Addr().Is4() && p.Bits() > 24 {
			bad("cluster-cidr: %s is too small for a node's pod CIDR, use /24 or larger", p)
		}
		if p.Addr().Is4() && p.Bits() < 8 {
			bad("cluster-cidr: %s is too large, use /8 or smaller", p)
		}
		if p.Addr().Is6() && (p.Bits() < 48 || p.Bits() > 64) {
			bad("cluster-cidr: %s cannot be divided into the nodes' /64 blocks, use a size from /48 to /64", p)
		}
	}
	errs = append(errs, c.validateFamilies()...)
	for i, p := range c.ServiceCIDRs {
		c.ServiceCIDRs[i] = p.Masked()
		if p.Addr().BitLen()-p.Bits() < 3 || p.Addr().BitLen()-p.Bits() > 20 {
			bad("service-cidr: %s must have between 8 and 1048576 addresses", p)
		}
	}
	for i, p := range c.ExternalIPCIDRs {
		c.ExternalIPCIDRs[i] = p.Masked()
		for _, own := range slices.Concat(c.ServiceCIDRs, c.ClusterCIDRs) {
			if p.Bits() >= own.Bits() && own.Overlaps(p) {
				bad("external-ip-cidr: %s is in the cluster's own range %s, external IPs must be outside of it", p, own)
			}
		}
	}
	mode, err := overlay.ParseMode(string(c.Overlay))
	if err != nil {
		bad("overlay: %w", err)
	}
	c.Overlay = mode
	for _, p := range c.ClusterCIDRs {
		for _, s := range c.ServiceCIDRs {
			if p.Overlaps(s) {
				bad("service-cidr: %s and the cluster-cidr %s overlap, choose ranges that do not", s, p)
			}
		}
	}
	errs = append(errs, c.completeClusterDNS()...)
	if msgs := validation.IsDNS1123Subdomain(c.ClusterDomain); len(msgs) > 0 {
		bad("cluster-domain: %q is not a domain: %s", c.ClusterDomain, msgs[0])
	}
	return errs
}

// familiesOf names the IP families of ranges, in their order.
func familiesOf(ranges []netip.Prefix) string {
	names := make([]string, len(ranges))
	for i, p := range ranges {
		names[i] = "IPv4"
		if p.Addr().Is6() {
			names[i] = "IPv6"
		}
	}
	return strings.Join(names, " and ")
}

// validateFamilies checks that pods and services have the same families, in the same order.
func (c *Config) validateFamilies() (errs []error) {
	check := func(flag string, ranges []netip.Prefix) {
		if len(ranges) > 2 || len(ranges) == 2 && ranges[0].Addr().Is4() == ranges[1].Addr().Is4() {
			errs = append(errs, fmt.Errorf("%s: %s has several ranges of one IP family, give at most one of each", flag, FormatRanges(ranges)))
		}
	}
	check("cluster-cidr", c.ClusterCIDRs)
	check("service-cidr", c.ServiceCIDRs)
	// A server that joins takes the flags that are not set from its cluster.
	inherits := c.Server != "" && (slices.Contains(c.UnsetFlags, "cluster-cidr") || slices.Contains(c.UnsetFlags, "service-cidr"))
	if len(errs) > 0 || inherits {
		return errs
	}
	if err := c.checkSameFamilies(); err != nil {
		return []error{err}
	}
	return nil
}

func (c *Config) checkSameFamilies() error {
	pods, services := familiesOf(c.ClusterCIDRs), familiesOf(c.ServiceCIDRs)
	if pods == services || pods == "" || services == "" {
		return nil
	}
	return fmt.Errorf("service-cidr: has %s, but cluster-cidr has %s: give both the same IP families, in the same order", services, pods)
}

// CheckRanges rejects ranges that do not include the cluster's existing addresses. Service ranges
// never change, because pods have the service IPs of the API server and the DNS. The pod range may
// grow, but must include the old one. A second family can be added after the first one, and never be
// removed.
func (c *Config) CheckRanges(m datadir.Marker) error {
	for _, had := range m.ServiceCIDRs {
		if !slices.Contains(c.ServiceCIDRs, had) {
			return rangeError("service-cidr", "services", had, m.ServiceCIDRs)
		}
	}
	for _, had := range m.ClusterCIDRs {
		holds := func(p netip.Prefix) bool { return p.Bits() <= had.Bits() && p.Contains(had.Addr()) }
		if !slices.ContainsFunc(c.ClusterCIDRs, holds) {
			return rangeError("cluster-cidr", "pods", had, m.ClusterCIDRs)
		}
	}
	if !hasPrefix(c.ServiceCIDRs, m.ServiceCIDRs) {
		return fmt.Errorf("service-cidr: the primary IP family of a cluster cannot change: keep %s first, here and in cluster-cidr", familiesOf(m.ServiceCIDRs[:1]))
	}
	return nil
}

func rangeError(flag, whose string, had netip.Prefix, all []netip.Prefix) error {
	return fmt.Errorf("%s: the %s of this cluster have addresses in %s: start with --%s %s, or create a new cluster in another directory", flag, whose, had, flag, FormatRanges(all))
}

// FormatRanges returns ranges as they are written in a flag.
func FormatRanges(ps []netip.Prefix) string {
	return texts.Join(ps)
}

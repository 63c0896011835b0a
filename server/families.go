package server

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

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
			errs = append(errs, fmt.Errorf("%s: %s has several ranges of one IP family, give at most one of each", flag, joinPrefixes(ranges)))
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

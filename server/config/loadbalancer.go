package config

import (
	"fmt"
	"net/netip"
	"slices"

	"skiff/proxy/lb"
	"skiff/server/controllers/loadbalancer"
)

// LoadBalancer returns the configuration of the built-in load balancer. It needs Skiff's service proxy.
// In a cloud, services are left to the cloud's controller manager, unless the user has configured pools.
func (c *Config) LoadBalancer() loadbalancer.Config {
	inCloud := c.Node.Cloud.External && len(c.LoadBalancerPools) == 0
	return loadbalancer.Config{Disabled: c.Disabled.ServiceLB || c.Disabled.Proxy || inCloud, Pools: c.LoadBalancerPools}
}

// validatePools checks that the pools have an effect, and that their addresses have no other use.
func (c *Config) validatePools() (errs []error) {
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("load-balancer-pool: "+format, args...))
	}
	for _, part := range []string{"servicelb", "proxy"} {
		if slices.Contains(c.Disable, part) && len(c.LoadBalancerPools) > 0 {
			bad("pools have no effect with --disable %s, remove one of the settings", part)
		}
	}
	for _, r := range c.LoadBalancerPools {
		check := func(key string, ranges []netip.Prefix) {
			for _, p := range ranges {
				if r.Overlaps(p) {
					bad("%s and the %s %s overlap, choose ranges that do not", r, key, p)
				}
			}
		}
		for _, router := range lb.Routers() {
			if r.Overlaps(netip.PrefixFrom(router, router.BitLen())) {
				bad("%s contains the router %s, choose addresses that nothing else uses", r, router)
			}
		}
		check("cluster-cidr", c.ClusterCIDRs)
		check("service-cidr", c.ServiceCIDRs)
		check("external-ip-cidr", c.ExternalIPCIDRs)
	}
	return errs
}

package config

import (
	"testing"

	"skiff/server/controllers/loadbalancer"
)

func TestLoadBalancerConfig(t *testing.T) {
	for name, tc := range map[string]struct {
		disable, pools     []string
		cloud              bool
		disabled, hasPools bool
	}{
		"default":         {},
		"pool":            {pools: []string{"192.0.2.0/28"}, hasPools: true},
		"named pool":      {pools: []string{"lab=192.0.2.0/28"}},
		"disabled":        {disable: []string{"servicelb"}, disabled: true},
		"another proxy":   {disable: []string{"proxy"}, disabled: true},
		"cloud":           {cloud: true, disabled: true},
		"cloud with pool": {cloud: true, pools: []string{"192.0.2.0/28"}, hasPools: true},
	} {
		c := Config{Disable: tc.disable, Disabled: switchesOf(tc.disable)}
		c.Node.Cloud.External = tc.cloud
		c.LoadBalancerPools, _ = loadbalancer.ParsePools(tc.pools)
		if got := c.LoadBalancer(); got.Disabled != tc.disabled || got.HasPools() != tc.hasPools {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

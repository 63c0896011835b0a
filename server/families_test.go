package server

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestValidateFamilies(t *testing.T) {
	ranges := func(text string) (list []netip.Prefix) {
		for s := range strings.SplitSeq(text, ",") {
			list = append(list, netip.MustParsePrefix(s))
		}
		return list
	}
	for _, tc := range []struct{ pods, services, err string }{
		{"fd42::/48", "fd43::/112", ""},
		{"10.42.0.0/16,fd42::/64", "10.43.0.0/16,fd43::/112", ""},
		{"fd42::/48", "10.43.0.0/16", "service-cidr: has IPv4, but cluster-cidr has IPv6"},
		{"fd42::/48,10.42.0.0/16", "10.43.0.0/16,fd43::/112", "service-cidr: has IPv4 and IPv6, but cluster-cidr has IPv6 and IPv4"},
		{"10.42.0.0/16,10.44.0.0/16", "10.43.0.0/16", "cluster-cidr: 10.42.0.0/16,10.44.0.0/16 has several ranges of one IP family"},
		{"fd42::/32", "fd43::/112", "cluster-cidr: fd42::/32 cannot be divided"},
		{"fd42::/80", "fd43::/112", "cluster-cidr: fd42::/80 cannot be divided"},
	} {
		c := Config{ClusterCIDRs: ranges(tc.pods), ServiceCIDRs: ranges(tc.services), ClusterDomain: "cluster.local"}
		errs := c.validateNetwork()
		if tc.err == "" && len(errs) > 0 || tc.err != "" && (len(errs) != 1 || !strings.HasPrefix(errs[0].Error(), tc.err)) {
			t.Errorf("%s and %s: %v, want %q", tc.pods, tc.services, errors.Join(errs...), tc.err)
		}
	}
}

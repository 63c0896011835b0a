package config

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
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

func TestCheckRanges(t *testing.T) {
	ranges := func(text string) (list []netip.Prefix) {
		for s := range strings.FieldsSeq(text) {
			list = append(list, netip.MustParsePrefix(s))
		}
		return list
	}
	m := datadir.Marker{ClusterCIDRs: ranges("10.42.0.0/16"), ServiceCIDRs: ranges("10.43.0.0/16")}
	for _, tc := range []struct{ pods, services, err string }{
		{"10.42.0.0/16", "10.43.0.0/16", ""},
		{"10.40.0.0/15 10.42.0.0/15", "10.43.0.0/16 fd00::/112", ""},
		{"10.42.0.0/17", "10.43.0.0/16", "cluster-cidr: the pods of this cluster have addresses in 10.42.0.0/16"},
		{"fd42::/48 10.42.0.0/16", "fd43::/112 10.43.0.0/16", "service-cidr: the primary IP family of a cluster cannot change: keep IPv4 first"},
		{"10.52.0.0/16", "10.43.0.0/16", "cluster-cidr: "},
		{"10.42.0.0/16", "10.42.0.0/15", "service-cidr: the services of this cluster have addresses in 10.43.0.0/16"},
	} {
		c := Config{ClusterCIDRs: ranges(tc.pods), ServiceCIDRs: ranges(tc.services)}
		err := c.CheckRanges(m)
		if tc.err == "" && err != nil || tc.err != "" && (err == nil || !strings.HasPrefix(err.Error(), tc.err)) {
			t.Errorf("%s and %s: %v, want %q", tc.pods, tc.services, err, tc.err)
		}
		if err := c.CheckRanges(datadir.Marker{}); err != nil {
			t.Errorf("new directory: %v", err)
		}
	}
}

package server

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/internal/files/datadir"
	"skiff/internal/protocol/clusterinfo"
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

// confirmFamily waits until the cluster has a second family, and only then records that in the data
// directory. The first server that leads with one decides on its ranges. If this server has others,
// confirmFamily returns an error, and the user can still correct them.
func (cp *controlPlane) confirmFamily(ctx context.Context) error {
	cfg := cp.cfg
	return wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		pods, services := cp.clusterRanges(ctx)
		differs := func(flag string, has []netip.Prefix) error {
			return fmt.Errorf("%s: another server has added an IP family with other ranges: start with --%[1]s %s", flag, joinPrefixes(has))
		}
		switch {
		case len(pods) < 2 || len(services) < 2:
			return false, nil
		case !slices.Equal(services, cfg.ServiceCIDRs):
			return false, differs("service-cidr", services)
		case !clusterinfo.Extends(cfg.ClusterCIDRs[1:], pods[1:]):
			return false, differs("cluster-cidr", pods)
		}
		return true, cp.state.dir.Update(func(m *datadir.Marker) { m.ClusterCIDRs, m.ServiceCIDRs = cfg.ClusterCIDRs, cfg.ServiceCIDRs })
	})
}

// clusterRanges returns the ranges that the cluster uses, none if they cannot be read at the moment.
func (cp *controlPlane) clusterRanges(ctx context.Context) (pods, services []netip.Prefix) {
	cidr, err := cp.informers.ServiceCIDRs().Lister().Get(clusterinfo.DefaultServiceCIDR)
	if err != nil || len(cidr.Spec.CIDRs) < 2 {
		return nil, nil
	}
	published, err := cp.admin.CoreV1().ConfigMaps(clusterinfo.Namespace).Get(ctx, clusterinfo.Name, metav1.GetOptions{})
	if err != nil {
		return nil, nil
	}
	info, _ := clusterinfo.FromConfigMap(published) // the leader corrects an invalid one
	return info.ClusterCIDRs, clusterinfo.RangesOf(cidr)
}

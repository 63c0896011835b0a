package core

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/registry"
)

// Services get addresses from the configured range first. ServiceCIDR objects (KEP-1880) are only read
// when that is full, or a service asks for an address outside of it.

var serviceCIDRResource = schema.GroupResource{Group: networkingv1.GroupName, Resource: "servicecidrs"}

// nextAddress returns a free address of the configured pool's family, or errFull.
func nextAddress(ctx context.Context, r registry.Reader, configured *addressPool, free func(netip.Addr) (bool, error)) (netip.Addr, error) {
	ip, err := configured.next(free)
	if !errors.Is(err, errFull) {
		return ip, err
	}
	pools, err := addedPools(ctx, r, configured)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, pool := range pools {
		ip, err := pool.next(func(ip netip.Addr) (bool, error) {
			if configured.keeps(ip) {
				return false, nil
			}
			return free(ip)
		})
		if !errors.Is(err, errFull) {
			return ip, err
		}
	}
	return netip.Addr{}, errFull
}

// isAllocatable reports whether an address is in the configured pool, or in an added one of its family.
func isAllocatable(ctx context.Context, r registry.Reader, configured *addressPool, ip netip.Addr) (bool, error) {
	if configured.contains(ip) || configured.keeps(ip) {
		return configured.contains(ip), nil
	}
	pools, err := addedPools(ctx, r, configured)
	return slices.ContainsFunc(pools, func(p *addressPool) bool { return p.contains(ip) }), err
}

// keeps reports whether ip is the network address of the pool. Nodes use that of the configured range
// themselves (package proxy/loopback), so no service gets it from a larger range either.
func (a *addressPool) keeps(ip netip.Addr) bool { return ip == a.cidr.Addr() }

// addedPools returns the pools of the ServiceCIDRs that are ready, in the configured pool's family.
func addedPools(ctx context.Context, r registry.Reader, configured *addressPool) (pools []*addressPool, err error) {
	all, err := r.List(ctx, serviceCIDRResource, "")
	if err != nil {
		return nil, fmt.Errorf("list ServiceCIDRs: %w", err)
	}
	for _, obj := range all {
		c := obj.(*networkingv1.ServiceCIDR)
		if c.DeletionTimestamp != nil || !meta.IsStatusConditionTrue(c.Status.Conditions, networkingv1.ServiceCIDRConditionReady) {
			continue
		}
		for _, text := range c.Spec.CIDRs {
			p, err := netip.ParsePrefix(text)
			if p = p.Masked(); err == nil && p != configured.cidr && p.Addr().Is4() == configured.cidr.Addr().Is4() && !p.IsSingleIP() {
				pools = append(pools, newAddressPool(p))
			}
		}
	}
	return pools, nil
}

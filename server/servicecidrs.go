package server

import (
	"fmt"
	"log/slog"
	"net/netip"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/clusterinfo"
)

// addedServiceCIDRs returns the ranges of services besides the configured ones.
func (cp *controlPlane) addedServiceCIDRs() []netip.Prefix {
	all, _ := cp.informers.ServiceCIDRs().Lister().List(labels.Everything()) // a cache does not fail
	return clusterinfo.AddedServiceCIDRs(cp.cfg.ServiceCIDRs, all)
}

// followServiceCIDRs passes added ranges to this server's node. Agents get them with the cluster
// information. It also warns if another server has added a family that this one does not have.
func (cp *controlPlane) followServiceCIDRs() error {
	changed := func(obj any) {
		if cp.node != nil {
			cp.node.SetAddedServiceCIDRs(cp.addedServiceCIDRs())
		}
		c, ok := obj.(*networkingv1.ServiceCIDR)
		if !ok || c.Name != clusterinfo.DefaultServiceCIDR {
			return
		}
		if has := clusterinfo.RangesOf(c); len(has) > len(cp.cfg.ServiceCIDRs) {
			slog.Warn("another server has added an IP family, restart this one with the same --cluster-cidr and --service-cidr",
				"cluster", joinPrefixes(has), "service-cidr", joinPrefixes(cp.cfg.ServiceCIDRs))
		}
	}
	_, err := cp.informers.ServiceCIDRs().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: changed, UpdateFunc: func(_, obj any) { changed(obj) }, DeleteFunc: changed,
	})
	if err != nil {
		return fmt.Errorf("watch ServiceCIDRs: %w", err)
	}
	return nil
}

// Package ranges follows the address ranges of a cluster, which can grow while it runs: by a ServiceCIDR, or by a second
// IP family. See docs/internals/adr/0043-ranges-grow-while-the-cluster-runs.md.
package ranges

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/files/datadir"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/clusterinfo"
	"skiff/server/config"
)

// Follower compares a server's ranges with those of its cluster.
type Follower struct {
	Config    *config.Config
	Dir       *datadir.Dir
	Client    kubernetes.Interface
	Informers informers.Factory
}

// Added returns the ranges of services besides the configured ones.
func (f *Follower) Added() []netip.Prefix {
	all, _ := f.Informers.ServiceCIDRs().Lister().List(labels.Everything()) // a cache does not fail
	return clusterinfo.AddedServiceCIDRs(f.Config.ServiceCIDRs, all)
}

// Follow calls added with the result of Added when that may have changed.
// It also warns if another server has added a family that this one does not have.
func (f *Follower) Follow(added func([]netip.Prefix)) error {
	changed := func(obj any) {
		added(f.Added())
		c, ok := obj.(*networkingv1.ServiceCIDR)
		if !ok || c.Name != clusterinfo.DefaultServiceCIDR {
			return
		}
		if has := clusterinfo.RangesOf(c); len(has) > len(f.Config.ServiceCIDRs) {
			slog.Warn("another server has added an IP family, restart this one with the same --cluster-cidr and --service-cidr",
				"cluster", config.FormatRanges(has), "service-cidr", config.FormatRanges(f.Config.ServiceCIDRs))
		}
	}
	_, err := f.Informers.ServiceCIDRs().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: changed, UpdateFunc: func(_, obj any) { changed(obj) }, DeleteFunc: changed,
	})
	if err != nil {
		return fmt.Errorf("watch ServiceCIDRs: %w", err)
	}
	return nil
}

// ConfirmFamily waits until the cluster has a second family, and only then records that in the data
// directory. The first server that leads with one decides on its ranges. If this server has others,
// ConfirmFamily returns an error, and the user can still correct them.
func (f *Follower) ConfirmFamily(ctx context.Context) error {
	cfg := f.Config
	return wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		pods, services := f.clusterRanges(ctx)
		differs := func(flag string, has []netip.Prefix) error {
			return fmt.Errorf("%s: another server has added an IP family with other ranges: start with --%[1]s %s", flag, config.FormatRanges(has))
		}
		switch {
		case len(pods) < 2 || len(services) < 2:
			return false, nil
		case !slices.Equal(services, cfg.ServiceCIDRs):
			return false, differs("service-cidr", services)
		case !clusterinfo.Extends(cfg.ClusterCIDRs[1:], pods[1:]):
			return false, differs("cluster-cidr", pods)
		}
		return true, f.Dir.Update(func(m *datadir.Marker) { m.ClusterCIDRs, m.ServiceCIDRs = cfg.ClusterCIDRs, cfg.ServiceCIDRs })
	})
}

// clusterRanges returns the ranges that the cluster uses, none if they cannot be read at the moment.
func (f *Follower) clusterRanges(ctx context.Context) (pods, services []netip.Prefix) {
	cidr, err := f.Informers.ServiceCIDRs().Lister().Get(clusterinfo.DefaultServiceCIDR)
	if err != nil || len(cidr.Spec.CIDRs) < 2 {
		return nil, nil
	}
	published, err := f.Client.CoreV1().ConfigMaps(clusterinfo.Namespace).Get(ctx, clusterinfo.Name, metav1.GetOptions{})
	if err != nil {
		return nil, nil
	}
	info, _ := clusterinfo.FromConfigMap(published) // the leader corrects an invalid one
	return info.ClusterCIDRs, clusterinfo.RangesOf(cidr)
}

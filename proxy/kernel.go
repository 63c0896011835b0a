package proxy

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/proxy/conntrack"
	"skiff/proxy/nft"
	"skiff/proxy/service"
)

// kernel is the Dataplane of the Linux kernel: one nftables table per address family, and the
// conntrack table.
type kernel struct {
	tables []*nft.Table
	v6     []bool // the tables' families

	connections    *conntrack.Cleaner
	cleanDuration  *prometheus.HistogramVec
	removedEntries *prometheus.CounterVec
	cleaningFailed bool
}

func newKernel(cfg Config) (*kernel, error) {
	k := &kernel{
		cleanDuration:  newHistogram("conntrack_reconciler_sync_duration_seconds", "Time to search the conntrack table for stale entries of UDP services.", syncBuckets()),
		removedEntries: newCounter("conntrack_reconciler_deleted_entries_total", "Stale conntrack entries of UDP services that were removed."),
	}
	dns := cfg.ClusterDNS
	if cfg.DisableDNS {
		dns = nil
	}
	if err := k.openTables(cfg, dns); err != nil {
		return nil, fmt.Errorf("services need nftables: %w", err)
	}
	var err error
	k.connections, err = conntrack.New(conntrack.Config{ServiceCIDRs: cfg.ServiceCIDRs, LocalDNS: dns, Report: k.cleaned})
	if err != nil {
		k.close()
		return nil, err
	}
	return k, nil
}

func (k *kernel) openTables(cfg Config, localDNS []netip.Addr) error {
	for _, v6 := range []bool{false, true} {
		if !hasFamily(cfg.ServiceCIDRs, v6) {
			continue
		}
		table, err := nft.New(nft.Config{
			PodCIDRs: cfg.PodCIDRs, ServiceCIDRs: cfg.ServiceCIDRs, LocalDNS: localDNS, KeepPodSources: cfg.KeepPodSources, NoMasquerade: cfg.NoMasquerade,
		}, v6)
		if err != nil {
			k.close()
			return err
		}
		k.tables, k.v6 = append(k.tables, table), append(k.v6, v6)
	}
	return nil
}

func hasFamily(prefixes []netip.Prefix, v6 bool) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr().Is6() == v6 })
}

// families returns the names of the address families, as in metrics and health checks.
func (k *kernel) families() (names []string) {
	for _, v6 := range k.v6 {
		names = append(names, familyName(v6))
	}
	return names
}

// close closes the connections to the kernel.
func (k *kernel) close() {
	for _, t := range k.tables {
		_ = t.Close()
	}
	if k.connections != nil {
		k.connections.Close()
	}
}

func (k *kernel) collectors() []prometheus.Collector {
	return []prometheus.Collector{k.cleanDuration, k.removedEntries}
}

func (k *kernel) Reset(all service.Rules) error {
	k.connections.BeforeApply(service.Diff(nil, all))
	for _, t := range k.tables {
		if err := t.Reset(all); err != nil {
			return err
		}
	}
	k.connections.AfterReset(all)
	return nil
}

func (k *kernel) Apply(changes []service.Change) error {
	k.connections.BeforeApply(changes)
	for _, t := range k.tables {
		if err := t.Apply(changes); err != nil {
			return err
		}
	}
	k.connections.AfterApply(changes)
	return nil
}

func (k *kernel) setProxySource(addresses []netip.Addr) error {
	for _, t := range k.tables {
		if err := t.SetProxySource(addresses); err != nil {
			return err
		}
	}
	return nil
}

func (k *kernel) Check() error {
	for _, t := range k.tables {
		if err := t.Check(); err != nil {
			return err
		}
	}
	return nil
}

// cleaned records the result of a conntrack cleanup. A failure affects only clients that never stop
// sending, so it does not cause a reset of the rules.
func (k *kernel) cleaned(removed conntrack.Removed, took time.Duration, err error) {
	for i, family := range k.families() {
		if n, looked := removed[k.v6[i]]; looked {
			k.cleanDuration.WithLabelValues(family).Observe(took.Seconds())
			k.removedEntries.WithLabelValues(family).Add(float64(n))
		}
	}
	if err != nil && !k.cleaningFailed {
		slog.Warn("cannot remove stale conntrack entries; clients of UDP services may keep sending to removed endpoints", "err", err)
	}
	k.cleaningFailed = err != nil
}

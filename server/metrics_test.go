package server

import (
	"net/netip"
	"testing"
	"time"

	"skiff/internal/metric/metrictest"
	"skiff/proxy"
	"skiff/server/backup"
	"skiff/server/cluster/join"
)

// silent is an Observer that ignores everything.
type silent struct{}

func (silent) Step(string, time.Duration) {}
func (silent) Ready(Summary)              {}
func (silent) Stopping()                  {}

// TestDocumentedMetrics checks that docs/operations/metrics.md lists all metrics of a server.
func TestDocumentedMetrics(t *testing.T) {
	cfg := Config{
		DataDir: t.TempDir(), NodeName: "box", HTTPSPort: 6443,
		NodeIPs:      []netip.Addr{netip.MustParseAddr("127.0.0.1")},
		ClusterCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}, ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")},
		ClusterDomain: "cluster.local", DisableAgent: true,
		Backup: backup.Options{Interval: time.Hour, Keep: 1},
	}
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	dir, err := cfg.openDataDir()
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	addrs, err := cfg.findAddresses()
	if err != nil {
		t.Fatal(err)
	}
	base, err := openState(t.Context(), cfg, dir, addrs, join.ServerJoinResponse{}, silent{})
	if err != nil {
		t.Fatal(err)
	}
	defer base.close()
	cp, err := newControlPlane(cfg, addrs, base)
	if err != nil {
		t.Fatal(err)
	}
	defer cp.events.Close()
	scheduler, err := leader{cp}.newScheduler()
	if err != nil {
		t.Fatal(err)
	}
	cp.api.Metrics().MustRegister(scheduler.Collector()) // registered while the server is the leader
	// Only create the part of the node that needs no container runtime.
	services, err := proxy.New(cfg.nodeConfig(cfg.NodeIPs).Proxy, cp.informers)
	if err != nil {
		t.Skip(err)
	}
	for _, c := range services.Collectors() {
		cp.api.Metrics().MustRegister(c)
	}
	metrictest.Page{
		Path: "../docs/operations/metrics.md", All: []string{"The server", "The server and each node"},
	}.Check(t, cp.api.Metrics())
}

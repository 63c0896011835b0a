package server

import (
	"net/netip"
	"testing"
	"time"

	"skiff/internal/host/vitals"
	"skiff/internal/metric/metrictest"
	"skiff/proxy"
	"skiff/server/backup"
	"skiff/server/state"
)

// silent is an Observer that ignores everything.
type silent struct{}

func (silent) Step(string, time.Duration) {}
func (silent) Ready(Summary)              {}
func (silent) Stopping()                  {}

// TestDocumentedMetrics checks that docs/operations/metrics.md lists all metrics of a server.
func TestDocumentedMetrics(t *testing.T) {
	cfg := Config{
		DataDir: t.TempDir(), NodeName: "box", BindAddress: netip.MustParseAddr("127.0.0.1"), HTTPSPort: 6443,
		NodeIPs:      []netip.Addr{netip.MustParseAddr("127.0.0.1")},
		ClusterCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}, ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")},
		ClusterDomain: "cluster.local", DisableAgent: true, Vitals: &vitals.Monitor{},
		Backup: backup.Options{Interval: time.Hour, Keep: 1},
	}
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	cfg.HTTPSPort = 0 // any free one
	s, err := state.Open(t.Context(), &cfg, silent{}.Step, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	cp, err := newControlPlane(&cfg, s, nil, silent{})
	if err != nil {
		t.Fatal(err)
	}
	defer cp.events.Close()
	if err := cp.components().Validate(); err != nil {
		t.Error(err)
	}
	l := newLeader(cp)
	if err := l.makeScheduler(t.Context()); err != nil {
		t.Fatal(err)
	}
	cp.api.Metrics().MustRegister(l.scheduler.Collector()) // registered while the server is the leader
	// Only create the part of the node that needs no container runtime.
	services, err := proxy.New(cfg.NodeConfig(cfg.NodeIPs).Proxy, cp.informers)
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

package clusterinfopublisher_test

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"skiff/internal/protocol/clusterinfo"
	controllers "skiff/server/controllers/clusterinfopublisher"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

// build returns a controller whose server address changes after half an hour.
func build(e controllertest.Env) ([]reconcile.Controller, error) {
	var server atomic.Value
	server.Store("https://192.0.2.1:6443")
	changed := make(chan struct{}, 1)
	time.AfterFunc(30*time.Minute, func() {
		server.Store("https://192.0.2.2:6443")
		changed <- struct{}{}
	})
	return []reconcile.Controller{controllers.New(e.Client, controllers.Config{
		Info: func() clusterinfo.Info {
			return clusterinfo.Info{
				ClusterCIDRs:  []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")},
				ServiceCIDRs:  []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")},
				ClusterDNS:    []netip.Addr{netip.MustParseAddr("10.43.0.10")},
				PodDNS:        []netip.Addr{netip.MustParseAddr("10.43.0.10")},
				ClusterDomain: "cluster.local", Overlay: "vxlan", NodeMonitorGracePeriod: 40 * time.Second, Servers: []string{server.Load().(string)}, ClientCA: []byte("PEM"),
			}
		},
		Changed: changed,
	})}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }

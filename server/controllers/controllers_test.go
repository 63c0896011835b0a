package controllers_test

import (
	"log/slog"
	"net/netip"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/clusterinfo"
	"skiff/server/controllers"
	clusterinfocontroller "skiff/server/controllers/clusterinfopublisher"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/kubernetesservice"
	"skiff/server/controllers/nodeipam"
	"skiff/server/controllers/nodelifecycle"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/reconcile/events"
)

func deps(e controllertest.Env, log *slog.Logger) controllers.Deps {
	keys, _ := csrapproving.NewKeyring(e.Client, func(string) {}) // cannot fail for a new informer
	return controllers.Deps{
		Client: e.Client, Metadata: e.Metadata, Informers: e.Informers, StartInformers: e.Informers.Start, Events: events.NewBroadcaster(e.Client, e.Clock, log),
		Clock: e.Clock, Logger: log,
		RootCA:    func() []byte { return []byte("PEM") },
		SignToken: func(*corev1.ServiceAccount, *corev1.Secret) (string, error) { return "token", nil },
		NodeIPAM:  nodeipam.Config{ClusterCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}, MaskSize4: 24},
		// The nodes in the scripts do not report.
		NodeLifecycle: nodelifecycle.Config{NodeMonitorGracePeriod: 10000 * time.Hour},
		ServiceCIDRs:  []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")},
		ClusterInfo:   clusterinfocontroller.Config{Info: func() clusterinfo.Info { return clusterinfo.Info{ClusterDomain: "cluster.local"} }},
		NodeKeys:      keys.Informer,
		IsServer:      func(string) bool { return false },
		APIServer: kubernetesservice.Config{
			Addresses: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("192.168.1.4")} },
			Port:      6443, ServiceIP: netip.MustParseAddr("10.43.0.1"),
		},
	}
}

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return controllers.All(deps(e, slog.New(slog.DiscardHandler)))
}

// TestScripts runs all controllers together.
func TestScripts(t *testing.T) { controllertest.Script(t, build) }

// TestOnlyOwn checks that only the work of a kube-controller-manager is left undone.
func TestOnlyOwn(t *testing.T) {
	controllertest.ScriptDir(t, "testdata/own", func(e controllertest.Env) ([]reconcile.Controller, error) {
		d := deps(e, slog.New(slog.DiscardHandler))
		d.OnlyOwn = true
		return controllers.All(d)
	})
}

// TestLostNode runs all controllers with a grace period of four seconds for nodes.
func TestLostNode(t *testing.T) {
	controllertest.ScriptDir(t, "testdata/lost", func(e controllertest.Env) ([]reconcile.Controller, error) {
		d := deps(e, slog.New(slog.DiscardHandler))
		d.NodeLifecycle = nodelifecycle.Config{NodeMonitorGracePeriod: 4 * time.Second}
		return controllers.All(d)
	})
}

// TestIdleGoroutines limits the number of goroutines while all controllers are idle. Apart from the
// informers, only the garbage collector needs any, and eight wait for the first object of a resource.
func TestIdleGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := runtime.NumGoroutine()
		stop := controllertest.Start(t, func(e controllertest.Env) ([]reconcile.Controller, error) {
			// The limit has no room for informers of these kinds, nor for the garbage collector's watches.
			e.API.Unserve("resource.k8s.io")
			return build(e)
		})
		synctest.Sleep(time.Hour)
		idle := runtime.NumGoroutine() - before
		t.Logf("%d goroutines while idle", idle)
		if idle > 418 {
			t.Errorf("%d goroutines while idle", idle)
		}
		stop()
	})
}

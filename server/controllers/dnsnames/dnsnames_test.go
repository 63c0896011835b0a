package dnsnames

import (
	"net/netip"
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	c, _ := New(Config{
		ClusterDomain: "cluster.local", ClusterDNS: []netip.Addr{netip.MustParseAddr("10.43.0.10")}, Client: e.Client, Informers: e.Informers, Events: e.Events,
	})
	c.Lazy.Need()
	return []reconcile.Controller{c}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }

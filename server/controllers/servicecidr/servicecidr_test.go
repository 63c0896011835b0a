package servicecidr_test

import (
	"net/netip"
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/servicecidr"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	services, pods := []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}, []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}
	return []reconcile.Controller{servicecidr.New(e.Client, e.Informers, e.Events, e.Clock, services, pods, netip.MustParsePrefix("10.98.0.0/28").Overlaps)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }

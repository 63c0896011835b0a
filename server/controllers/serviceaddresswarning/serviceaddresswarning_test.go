package serviceaddresswarning_test

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/serviceaddresswarning"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{serviceaddresswarning.New(e.Informers, e.Events, serviceaddresswarning.Config{
		ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}, ClusterCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")},
		ReservedPorts: []corev1.ContainerPort{{HostPort: 10250}},
	})}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

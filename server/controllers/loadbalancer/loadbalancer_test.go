package loadbalancer_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/proxy/service"
	"skiff/server/controllers/loadbalancer"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(disabled bool, ranges ...string) controllertest.Build {
	return func(e controllertest.Env) ([]reconcile.Controller, error) {
		pools, errs := loadbalancer.ParsePools(ranges)
		return []reconcile.Controller{loadbalancer.New(e.Client, e.Informers, e.Events, e.Clock, loadbalancer.Config{Disabled: disabled, Pools: pools}, service.Ranges{
			ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}, PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")},
			Ports: []corev1.ContainerPort{{HostPort: 10250}},
		})}, errors.Join(errs...)
	}
}

const public = "public=198.51.100.0/29"

func TestScripts(t *testing.T) { controllertest.Script(t, build(false, public)) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build(false, public), 2, 3) }

func TestPools(t *testing.T) {
	controllertest.ScriptDir(t, "testdata/pools", build(false, "192.0.2.251-192.0.2.255", "2001:db8::/64", public))
}

func TestDisabled(t *testing.T) { controllertest.ScriptDir(t, "testdata/disabled", build(true)) }

func TestParsePools(t *testing.T) {
	for ranges, want := range map[string]string{
		"192.0.2.241/28":                         "begins at 192.0.2.240",
		"192.0.2.240/28 lab=2001:db8::/126":      "[default=192.0.2.240-192.0.2.255 lab=2001:db8::-2001:db8::3] []",
		"192.0.2.1 192.0.2.2-192.0.2.3":          "[default=192.0.2.1-192.0.2.1 default=192.0.2.2-192.0.2.3] []",
		"192.0.2.0/24 lab=192.0.2.255-192.0.3.1": "overlap",
		"2001:db8::5 2001:db8::/64":              "overlap",
		"192.0.2.9-192.0.2.1":                    "comes before",
		"192.0.2.1-2001:db8::1":                  "different families",
		"192.0.2.1-9":                            "expected a range",
		"192.0.2.0/33":                           "expected a range",
		"2001:db8::1%eth0":                       "expected a range",
		"Lab=192.0.2.1":                          "lower-case",
		"nodes=192.0.2.1":                        "choose another one",
		"126.0.0.1-128.0.0.1":                    "127.0.0.0/8",
		"::ffff:192.0.2.1":                       "::/64",
		"fe80::/64":                              "fe80::/10",
	} {
		if got := fmt.Sprint(loadbalancer.ParsePools(strings.Fields(ranges))); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", ranges, got, want)
		}
	}
}

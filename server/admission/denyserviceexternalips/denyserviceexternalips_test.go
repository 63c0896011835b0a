package denyserviceexternalips

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func service(name string, ips ...string) *corev1.Service {
	return &corev1.Service{
		Namespace: "shop", Name: name,
		Spec: corev1.ServiceSpec{ExternalIPs: ips, Ports: []corev1.ServicePort{{Port: 443, Protocol: corev1.ProtocolTCP}}},
	}
}

func TestValidate(t *testing.T) {
	balanced := service("balanced")
	balanced.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "203.0.113.9"}}
	udp := service("web", "203.0.113.9")
	udp.Spec.Ports[0].Protocol = corev1.ProtocolUDP
	services := corelisters.NewServiceLister(at.Indexer(t, service("other", "203.0.113.8"), balanced))
	none := &Plugin{Services: services}
	some := &Plugin{Allowed: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24"), netip.MustParsePrefix("2001:db8::/32")}, Services: services}
	const denied = `services "web" is forbidden: Use of external IPs is denied by admission control`
	for _, tc := range []struct {
		name     string
		plugin   *Plugin
		new, old *corev1.Service
		want     string
	}{
		{"none", none, service("web"), nil, ""},
		{"any", none, service("web", "203.0.113.7"), nil, denied},
		{"one more", none, service("web", "203.0.113.7", "203.0.113.6"), service("web", "203.0.113.7"), denied},
		{"kept", none, service("web", "203.0.113.7"), service("web", "203.0.113.6", "203.0.113.7"), ""},
		{"allowed", some, service("web", "203.0.113.7", "2001:db8::1"), nil, ""},
		{"one outside", some, service("web", "203.0.113.7", "192.0.2.1"), nil, denied},
		{"in other words", some, service("web", "::ffff:192.0.2.1"), nil, denied},
		{"another's", some, service("web", "203.0.113.8"), nil, "another service already uses port 443/TCP on the external IP 203.0.113.8"},
		{"another's balancer's", some, service("web", "203.0.113.9"), nil, "another service already uses port 443/TCP on the external IP 203.0.113.9"},
		{"another port", some, udp, nil, ""},
		{"its own", some, service("other", "203.0.113.8"), service("other"), ""},
	} {
		op, old := admission.Create, runtime.Object(nil)
		if tc.old != nil {
			op, old = admission.Update, tc.old
		}
		at.Check(t, tc.name, tc.plugin.Validate(t.Context(), at.Write(op, "services", tc.new, old, at.Bob())), tc.want)
	}
	at.Check(t, "status", none.Validate(t.Context(), at.Write(admission.Update, "services/status", service("web", "1.2.3.4"), service("web"), at.Bob())), "")
}

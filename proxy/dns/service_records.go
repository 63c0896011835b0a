package dns

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// service answers queries for names below svc: the name of a namespace, a service, an endpoint or a
// port.
func (z *zone) service(name string, labels []string, qtype uint16) answer {
	n := len(labels)
	if n == 0 {
		return answer{exists: true}
	}
	namespace := labels[n-1]
	if n == 1 {
		return answer{exists: z.source.NamespaceExists(namespace)}
	}
	svc := z.source.Service(namespace, labels[n-2])
	if svc == nil || n > 4 {
		return answer{}
	}
	if svc.Spec.Type == corev1.ServiceTypeExternalName {
		return z.external(name, svc, n)
	}
	switch n {
	case 2:
		return z.serviceAddresses(name, svc, qtype)
	case 3:
		return z.endpoint(name, svc, labels[0], qtype)
	default:
		return z.port(name, svc, strings.TrimPrefix(labels[0], "_"), strings.TrimPrefix(labels[1], "_"), qtype)
	}
}

func (z *zone) external(name string, svc *corev1.Service, labels int) answer {
	if labels != 2 {
		return answer{}
	}
	target := dns.Fqdn(strings.ToLower(svc.Spec.ExternalName))
	return answer{
		exists: true, alias: target,
		records: []dns.RR{&dns.CNAME{Hdr: header(name, dns.TypeCNAME), Target: target}},
	}
}

func (z *zone) serviceAddresses(name string, svc *corev1.Service, qtype uint16) answer {
	if qtype == dns.TypeSRV {
		return z.allPorts(name, svc)
	}
	a := answer{exists: true}
	if !isHeadless(svc) {
		for _, ip := range svc.Spec.ClusterIPs {
			if addr, err := netip.ParseAddr(ip); err == nil {
				a.records = append(a.records, addressRecords(name, qtype, addr)...)
			}
		}
		return a
	}
	return z.endpointAddresses(name, svc, qtype, func(*discoveryv1.Endpoint, netip.Addr) bool { return true })
}

func (z *zone) endpoint(name string, svc *corev1.Service, label string, qtype uint16) answer {
	if !isHeadless(svc) {
		return answer{}
	}
	wanted, _ := parseDashed(label)
	return z.endpointAddresses(name, svc, qtype, func(ep *discoveryv1.Endpoint, addr netip.Addr) bool {
		return (ep.Hostname != nil || addr == wanted) && endpointLabel(ep, addr) == label
	})
}

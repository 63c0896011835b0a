package dns

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// port answers queries for _PORT._PROTO.SERVICE.NAMESPACE.svc.
func (z *zone) port(name string, svc *corev1.Service, port, protocol string, qtype uint16) answer {
	a := z.ports(name, svc, func(n, p string) bool {
		return strings.EqualFold(n, port) && strings.EqualFold(p, protocol)
	})
	if qtype != dns.TypeSRV {
		a.records, a.extra = nil, nil
	}
	return a
}

// allPorts answers SRV queries for the service's own name with all ports.
func (z *zone) allPorts(name string, svc *corev1.Service) answer {
	a := z.ports(name, svc, func(string, string) bool { return true })
	a.exists = a.exists || !isHeadless(svc)
	return a
}

func (z *zone) ports(name string, svc *corev1.Service, match func(portName, protocol string) bool) answer {
	var a answer
	service := svc.Name + "." + svc.Namespace + ".svc." + z.origin
	if !isHeadless(svc) {
		for _, p := range svc.Spec.Ports {
			if match(p.Name, string(p.Protocol)) {
				a.addService(name, service, uint16(p.Port))
			}
		}
		if a.exists {
			a.addAddresses(service, svc.Spec.ClusterIPs)
		}
		a.shareWeight()
		return a
	}
	seen := map[string]bool{}
	for _, slice := range z.source.Slices(svc.Namespace, svc.Name) {
		ports := matchingPorts(slice, match)
		for ep, addr := range addresses(svc, slice) {
			if len(ports) == 0 || len(a.records) >= maxRecords {
				break
			}
			target := endpointLabel(ep, addr) + "." + service
			for _, port := range ports[:min(len(ports), maxRecords-len(a.records))] {
				a.addService(name, target, port)
			}
			if !seen[target] {
				seen[target] = true
				a.addAddresses(target, []string{addr.String()})
			}
		}
	}
	a.shareWeight()
	return a
}

func matchingPorts(slice *discoveryv1.EndpointSlice, match func(portName, protocol string) bool) (numbers []uint16) {
	for _, p := range slice.Ports {
		if n := ptr.Deref(p.Port, 0); n != 0 && match(ptr.Deref(p.Name, ""), string(ptr.Deref(p.Protocol, corev1.ProtocolTCP))) {
			numbers = append(numbers, uint16(n))
		}
	}
	return numbers
}

func (a *answer) addService(name, target string, port uint16) {
	a.exists = true
	a.records = append(a.records, &dns.SRV{Hdr: header(name, dns.TypeSRV), Port: port, Target: target})
}

// shareWeight sets the same weight for all SRV records of the answer, 100 in total.
func (a *answer) shareWeight() {
	for _, rr := range a.records {
		rr.(*dns.SRV).Weight = uint16(max(1, 100/len(a.records)))
	}
}

func (a *answer) addAddresses(name string, addresses []string) {
	for _, s := range addresses {
		if addr, err := netip.ParseAddr(s); err == nil {
			a.extra = append(a.extra, addressRecords(name, dns.TypeA, addr)...)
			a.extra = append(a.extra, addressRecords(name, dns.TypeAAAA, addr)...)
		}
	}
}

package dns

import (
	"iter"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// maxRecords is more than fit into a response, which is then marked as truncated. A headless service can stand
// for millions: its endpoints × their addresses × their ports.
const maxRecords = dns.MaxMsgSize/16 + 1

// addresses yields the addresses of a slice's ready endpoints.
func addresses(svc *corev1.Service, slice *discoveryv1.EndpointSlice) iter.Seq2[*discoveryv1.Endpoint, netip.Addr] {
	return func(yield func(*discoveryv1.Endpoint, netip.Addr) bool) {
		for i := range slice.Endpoints {
			ep := &slice.Endpoints[i]
			if !published(svc, ep) {
				continue
			}
			for _, address := range ep.Addresses {
				if addr, err := netip.ParseAddr(address); err == nil && !yield(ep, addr) {
					return
				}
			}
		}
	}
}

// endpointAddresses answers with the addresses of the ready endpoints of a headless service that match. Without
// any, the name does not exist.
func (z *zone) endpointAddresses(name string, svc *corev1.Service, qtype uint16, match func(*discoveryv1.Endpoint, netip.Addr) bool) (a answer) {
	seen := map[netip.Addr]bool{}
	for _, slice := range z.source.Slices(svc.Namespace, svc.Name) {
		for ep, addr := range addresses(svc, slice) {
			if seen[addr] || !match(ep, addr) {
				continue
			}
			records := addressRecords(name, qtype, addr)
			if a.exists = true; len(records) == 0 {
				break // all addresses of a slice are of one family
			}
			if seen[addr], a.records = true, append(a.records, records...); len(a.records) >= maxRecords {
				return a
			}
		}
	}
	return a
}

// published reports whether the service's names resolve to an endpoint: if the endpoint is ready,
// or if the service publishes endpoints that are not. An unknown condition means ready, as defined
// by the API.
func published(svc *corev1.Service, ep *discoveryv1.Endpoint) bool {
	return svc.Spec.PublishNotReadyAddresses || ptr.Deref(ep.Conditions.Ready, true)
}

func endpointLabel(ep *discoveryv1.Endpoint, addr netip.Addr) string {
	if name := ptr.Deref(ep.Hostname, ""); name != "" {
		return name
	}
	return dashed(addr)
}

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

// reverse answers PTR queries for an address. It returns false if the address does not belong to
// the cluster.
func (z *zone) reverse(name string, addr netip.Addr) ([]dns.RR, bool) {
	ptr := func(target string) dns.RR {
		return &dns.PTR{Hdr: header(name, dns.TypePTR), Ptr: target + ".svc." + z.origin}
	}
	if svc := z.source.ServiceAt(addr); svc != nil {
		return []dns.RR{ptr(svc.Name + "." + svc.Namespace)}, true
	}
	var records []dns.RR
	text := addr.String()
	for _, slice := range z.source.SlicesAt(addr) {
		svc := z.source.Service(slice.Namespace, slice.Labels[discoveryv1.LabelServiceName])
		if svc == nil || !isHeadless(svc) {
			continue
		}
		for i := range slice.Endpoints {
			ep := &slice.Endpoints[i]
			if ep.Addresses[0] == text && published(svc, ep) && len(records) < maxRecords {
				records = append(records, ptr(endpointLabel(ep, addr)+"."+svc.Name+"."+svc.Namespace))
			}
		}
	}
	return records, len(records) > 0
}

// parseReverse returns the address of a name in in-addr.arpa or ip6.arpa.
func parseReverse(name string) (netip.Addr, bool) {
	if s, ok := strings.CutSuffix(name, ".in-addr.arpa."); ok {
		parts := strings.Split(s, ".")
		for i, j := 0, len(parts)-1; i < j; i, j = i+1, j-1 {
			parts[i], parts[j] = parts[j], parts[i]
		}
		a, err := netip.ParseAddr(strings.Join(parts, "."))
		return a, err == nil
	}
	s, ok := strings.CutSuffix(name, ".ip6.arpa.")
	nibbles := strings.ReplaceAll(s, ".", "")
	if !ok || len(nibbles) != 32 {
		return netip.Addr{}, false
	}
	var b strings.Builder
	for i := range nibbles {
		if i > 0 && i%4 == 0 {
			b.WriteByte(':')
		}
		b.WriteByte(nibbles[len(nibbles)-1-i])
	}
	a, err := netip.ParseAddr(b.String())
	return a, err == nil
}

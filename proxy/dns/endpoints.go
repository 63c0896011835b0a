package dns

import (
	"iter"
	"net/netip"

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

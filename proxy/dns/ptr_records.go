package dns

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	discoveryv1 "k8s.io/api/discovery/v1"
)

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

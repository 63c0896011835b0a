package dns

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
)

// schemaVersion is the version of the Kubernetes DNS specification.
const schemaVersion = "1.1.0"

// ttl is the TTL of the cluster's records in seconds. It is short, because endpoints change.
const ttl = 5

// zone answers queries for the cluster's names, as specified in "Kubernetes DNS-Based Service
// Discovery" v1.1.0:
//
//	SERVICE.NAMESPACE.svc.ZONE                A, AAAA (cluster address, or ready endpoints if headless), CNAME (external name)
//	ENDPOINT.SERVICE.NAMESPACE.svc.ZONE       A, AAAA; ENDPOINT is the host name, or the address with dashes
//	_PORT._PROTO.SERVICE.NAMESPACE.svc.ZONE   SRV
//	A-D-D-R.NAMESPACE.pod.ZONE                A, AAAA
//	dns-version.ZONE                          TXT
//	addresses of services and endpoints       PTR
//
// It also contains ns.dns.ZONE, the name of the zone's server, and the further names of services in package containeroptions.
type zone struct {
	// origin is the zone's name in lower case, with a trailing dot.
	origin string
	source Source
	// servers are the addresses that serve the zone.
	servers []netip.Addr
}

// answer is the answer to a query for a name in the zone.
type answer struct {
	// exists reports whether the name exists, possibly without records of the requested type.
	exists bool
	// records are the answer's records, and extra the additional ones.
	records, extra []dns.RR
	// alias is the target if the answer is a CNAME, otherwise "".
	alias string
}

// resolve answers a query for a name in the zone. name must be in lower case.
func (z *zone) resolve(name string, qtype uint16) answer {
	if name == z.origin {
		return z.apex(qtype)
	}
	labels := dns.SplitDomainName(strings.TrimSuffix(name, "."+z.origin))
	last := len(labels) - 1
	switch {
	case labels[last] == "svc":
		if a := z.service(name, labels[:last], qtype); a.exists || last < 2 {
			return a
		}
		return z.alias(name, labels[:last], qtype)
	case labels[last] == "pod" && last <= 2:
		return z.pod(name, labels[:last], qtype)
	case labels[last] == "dns-version" && last == 0:
		return z.text(name, schemaVersion, qtype)
	case labels[last] == "dns" && last == 0:
		return answer{exists: true}
	case labels[last] == "dns" && last == 1 && labels[0] == "ns":
		return z.server(name, qtype)
	}
	return answer{}
}

// server answers queries for the name in the zone's NS record.
func (z *zone) server(name string, qtype uint16) answer {
	a := answer{exists: true}
	for _, addr := range z.servers {
		a.records = append(a.records, addressRecords(name, qtype, addr)...)
	}
	return a
}

func (z *zone) apex(qtype uint16) answer {
	a := answer{exists: true}
	switch qtype {
	case dns.TypeSOA:
		a.records = []dns.RR{z.soa()}
	case dns.TypeNS:
		ns := "ns.dns." + z.origin
		a.records = []dns.RR{&dns.NS{Hdr: header(z.origin, dns.TypeNS), Ns: ns}}
		a.extra = append(z.server(ns, dns.TypeA).records, z.server(ns, dns.TypeAAAA).records...)
	}
	return a
}

// soa returns the zone's SOA record. Its serial never changes, because there are no zone transfers.
func (z *zone) soa() dns.RR {
	return &dns.SOA{
		Hdr: header(z.origin, dns.TypeSOA), Ns: "ns.dns." + z.origin, Mbox: "hostmaster." + z.origin,
		Serial: 1, Refresh: 7200, Retry: 1800, Expire: 86400, Minttl: ttl,
	}
}

func (z *zone) text(name, text string, qtype uint16) answer {
	a := answer{exists: true}
	if qtype == dns.TypeTXT {
		a.records = []dns.RR{&dns.TXT{Hdr: header(name, dns.TypeTXT), Txt: []string{text}}}
	}
	return a
}

// pod answers queries for A-D-D-R.NAMESPACE.pod. It accepts any address, whether or not a pod has
// it, like CoreDNS' "pods insecure".
func (z *zone) pod(name string, labels []string, qtype uint16) answer {
	if len(labels) == 0 {
		return answer{exists: true}
	}
	if !z.source.NamespaceExists(labels[len(labels)-1]) {
		return answer{}
	}
	if len(labels) == 1 {
		return answer{exists: true}
	}
	addr, ok := parseDashed(labels[0])
	if !ok {
		return answer{}
	}
	return answer{exists: true, records: addressRecords(name, qtype, addr)}
}

func isHeadless(svc *corev1.Service) bool { return svc.Spec.ClusterIP == corev1.ClusterIPNone }

// addressRecords returns an A or AAAA record for the address, or none if qtype does not match.
func addressRecords(name string, qtype uint16, addr netip.Addr) []dns.RR {
	switch {
	case addr.Is4() && qtype == dns.TypeA:
		return []dns.RR{&dns.A{Hdr: header(name, dns.TypeA), A: addr.AsSlice()}}
	case addr.Is6() && qtype == dns.TypeAAAA:
		return []dns.RR{&dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: addr.AsSlice()}}
	}
	return nil
}

func header(name string, rrtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: ttl}
}

// dashed returns an address as a label, such as 10-42-0-5.
func dashed(a netip.Addr) string {
	return strings.ReplaceAll(strings.ReplaceAll(a.String(), ".", "-"), ":", "-")
}

func parseDashed(label string) (netip.Addr, bool) {
	if a, err := netip.ParseAddr(strings.ReplaceAll(label, "-", ".")); err == nil {
		return a, true
	}
	a, err := netip.ParseAddr(strings.ReplaceAll(label, "-", ":"))
	return a, err == nil
}

package mdns

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"skiff/internal/host/hostnet"
)

const (
	// ttl is in seconds. The usual 120 would keep clients at a dead node for that long.
	ttl = 10
	// cacheFlush and unicastResponse are the top bit of the class in records and in questions.
	cacheFlush, unicastResponse = 1 << 15, 1 << 15
	// maxSent is a size at which no packet is fragmented.
	maxSent = 1232
)

func addressRecords(name string, addresses []netip.Addr, class uint16, seconds uint32) (records []dns.RR) {
	for _, a := range addresses {
		if a.Is4() {
			records = append(records, &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: class, Ttl: seconds}, A: a.AsSlice()})
		} else {
			records = append(records, &dns.AAAA{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeAAAA, Class: class, Ttl: seconds}, AAAA: a.AsSlice()})
		}
	}
	return records
}

// addressOf returns an invalid address for records of other types.
func addressOf(rr dns.RR) netip.Addr {
	switch rr := rr.(type) {
	case *dns.A:
		return hostnet.AddrOf(rr.A)
	case *dns.AAAA:
		return hostnet.AddrOf(rr.AAAA)
	}
	return netip.Addr{}
}

// records returns the addresses, and a record that denies all other types (RFC 6762, section 6.1). Without that, Apple's
// clients wait for seconds for the other IP family.
func (e *entry) records(flags uint16) (addresses, absent []dns.RR) {
	types := &dns.NSEC{Hdr: dns.RR_Header{Name: e.name, Rrtype: dns.TypeNSEC, Class: dns.ClassINET | flags, Ttl: ttl}, NextDomain: e.name}
	if e.hasIPv4 {
		types.TypeBitMap = append(types.TypeBitMap, dns.TypeA)
	}
	if e.hasIPv6 {
		types.TypeBitMap = append(types.TypeBitMap, dns.TypeAAAA)
	}
	return addressRecords(e.name, e.addresses, dns.ClassINET|flags, ttl), []dns.RR{types}
}

// batch is a list of messages of one kind. The records of a name are never split.
type batch []*dns.Msg

func (b *batch) addResponse(answer, extra []dns.RR) {
	b.add(dns.Msg{Response: true, Authoritative: true, Answer: answer, Extra: extra})
}

// addProbe does not ask for a unicast response, which Avahi would get (section 15.1).
func (b *batch) addProbe(e *entry) {
	b.add(dns.Msg{Question: []dns.Question{{Name: e.name, Qtype: dns.TypeANY, Qclass: dns.ClassINET}}, Ns: addressRecords(e.name, e.addresses, dns.ClassINET, ttl)})
}

func (b *batch) add(part dns.Msg) {
	part.Compress = true
	if n := len(*b); n > 0 && (*b)[n-1].Len()+part.Len() <= maxSent {
		last := (*b)[n-1]
		last.Question, last.Answer = slices.Concat(last.Question, part.Question), slices.Concat(last.Answer, part.Answer)
		last.Ns, last.Extra = slices.Concat(last.Ns, part.Ns), slices.Concat(last.Extra, part.Extra)
		return
	}
	*b = append(*b, &part)
}

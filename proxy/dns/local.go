package dns

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"

	"skiff/internal/protocol/dnsconfig"
)

// maxAliases limits a chain of CNAMEs, which users can make into a loop.
const maxAliases = 8

// query is a client's query, or the one for the target of a CNAME in its answer.
type query struct {
	*dns.Msg
	client netip.Addr
	// name is the one to resolve, in lower case.
	name  string
	qtype uint16
	// aliases counts the CNAMEs that have led to it.
	aliases int
}

// reply returns a response from this server's own data.
func (q query) reply(records []dns.RR) *dns.Msg {
	resp := new(dns.Msg).SetReply(q.Msg)
	resp.Authoritative, resp.RecursionAvailable, resp.Answer = true, true, records
	return resp
}

// records returns those for the addresses that have the query's type.
func (q query) records(addrs []netip.Addr) (records []dns.RR) {
	for _, addr := range addrs {
		records = append(records, addressRecords(q.name, q.qtype, addr)...)
	}
	return records
}

func (q query) pointers(names []string) (records []dns.RR) {
	for _, name := range names {
		records = append(records, &dns.PTR{Hdr: header(q.name, dns.TypePTR), Ptr: name})
	}
	return records
}

// resolve asks the sources in their order. The records have the name as the client has spelled it, even after a rewrite:
// some clients randomize the case and check it in the response to make spoofing harder.
func (h *handler) resolve(q query) *dns.Msg {
	settings := h.settings.Load()
	q.name = settings.Rewritten(q.name)
	var resp *dns.Msg
	if _, valid := dns.IsDomainName(q.name); !valid {
		resp = q.reply(nil)
		resp.Rcode = dns.RcodeNameError
	} else if t := settings.TemplateFor(q.name, dns.TypeToString[q.qtype]); t != nil {
		resp = h.fromTemplate(q, t)
	} else if dns.IsSubDomain(h.zone.origin, q.name) {
		resp = h.fromZone(q)
	} else if name := h.zone.complete(q); name != "" {
		q.name = name
		resp = h.fromZone(q)
	} else if records := h.fromReverse(q); len(records) > 0 {
		resp = q.reply(records)
	} else if addrs := h.addressesOf(q.name); addrs != nil {
		resp = q.reply(q.records(addrs))
	} else {
		resp = h.fromNodesOrUpstream(q)
	}
	for _, rr := range resp.Answer {
		if hdr := rr.Header(); strings.EqualFold(hdr.Name, q.name) {
			hdr.Name = q.Question[0].Name
		}
	}
	return resp
}

func (h *handler) fromTemplate(q query, t *dnsconfig.Template) *dns.Msg {
	resp := q.reply(q.records(t.Addresses))
	if resp.Rcode = dns.StringToRcode[t.Code]; t.Alias != "" {
		resp.Answer = append([]dns.RR{&dns.CNAME{Hdr: header(q.name, dns.TypeCNAME), Target: t.Alias}}, h.followCNAME(q, t.Alias)...)
	}
	return resp
}

func (h *handler) fromZone(q query) *dns.Msg {
	a := h.zone.resolve(q.name, q.qtype)
	resp := q.reply(h.rotate(a.records))
	if resp.Extra = a.extra; a.alias != "" {
		resp.Answer = append(resp.Answer, h.followCNAME(q, a.alias)...)
	}
	if !a.exists {
		resp.Rcode = dns.RcodeNameError
	}
	if len(resp.Answer) == 0 {
		resp.Ns = []dns.RR{h.zone.soa()}
	}
	return resp
}

// followCNAME returns the records of a CNAME's target, none if it cannot be resolved.
func (h *handler) followCNAME(q query, target string) []dns.RR {
	if q.qtype == dns.TypeCNAME || q.aliases == maxAliases || target == q.name {
		return nil
	}
	return h.resolve(query{new(dns.Msg).SetQuestion(target, q.qtype), q.client, target, q.qtype, q.aliases + 1}).Answer
}

func (h *handler) fromReverse(q query) []dns.RR {
	if q.qtype != dns.TypePTR {
		return nil
	}
	addr, ok := parseReverse(q.name)
	if !ok {
		return nil
	}
	if records, ok := h.zone.reverse(q.name, addr); ok {
		return records
	}
	return q.pointers(h.settings.Load().Names[addr])
}

// fromNodesOrUpstream knows the names of the nodes. A box chooses its name and its address, so only a name without dots
// goes before what other servers say. Otherwise, a box could join as github.com.
func (h *handler) fromNodesOrUpstream(q query) *dns.Msg {
	name := strings.TrimSuffix(q.name, ".")
	var addrs []netip.Addr
	if q.qtype == dns.TypeA || q.qtype == dns.TypeAAAA {
		addrs = h.zone.source.NodeAddresses(name)
	}
	if len(addrs) > 0 && !strings.Contains(name, ".") {
		return q.reply(q.records(addrs))
	}
	resp := h.forwardQuery(q)
	if resp.Rcode != dns.RcodeNameError && (resp.Rcode != dns.RcodeServerFailure || len(h.serversFor(q.name)) > 0) {
		return resp
	}
	if len(addrs) > 0 && !h.isSearch(q.name, ".") {
		return q.reply(q.records(addrs))
	}
	if q.qtype == dns.TypePTR {
		addr, _ := parseReverse(q.name)
		if node := h.zone.source.NodeAt(addr); node != "" {
			return q.reply(q.pointers([]string{node + "."}))
		}
	}
	return resp
}

package dnsconfig

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Settings are the users' settings. Names are in lower case and end with a dot, except in LAN.
type Settings struct {
	// Upstream are the servers for all names without a stub domain. If there are none, the box's are used.
	Upstream []Server
	// Stubs are domains with their own servers, the most specific first.
	Stubs []Stub
	// Hosts maps names, which may be wildcards, to addresses. Names maps addresses to names.
	Hosts map[string][]netip.Addr
	Names map[netip.Addr][]string

	Rewrites  []Rewrite
	Templates []Template
	LAN       LAN
}

// Server is a DNS server to which queries are forwarded.
type Server struct {
	// Address is HOST:PORT.
	Address string
	// TCP means that it is never asked over UDP. TLSName, if not empty, is the name in its certificate for DNS over TLS.
	TCP     bool
	TLSName string
}

// Stub is a domain with its own servers. If there are none, they are the box's.
type Stub struct {
	Domain  string
	Servers []Server
}

// LAN has the settings for names in the LAN.
type LAN struct {
	NoMulticast bool
	// Domains are those for which the LAN gets answers, and Addresses where it asks, if the user has chosen that.
	Domains   []string
	Addresses []string
	Grants    []Grant
}

// Grant lets namespaces, or *, have a name or all below a wildcard.
type Grant struct {
	Pattern    string
	Namespaces []string
}

// Mistake is a setting that has no effect.
type Mistake struct {
	// Custom means that it is in the ConfigMap CustomName.
	Custom bool
	// Text says where it is, and why.
	Text string
}

type parser struct {
	Settings
	own      []netip.Addr
	mistakes []Mistake
	// custom is the data of the ConfigMap CustomName, and usedFiles has the keys that hosts has named.
	custom    map[string]string
	usedFiles map[string]bool
}

// Parse parses the data of the ConfigMaps clusterinfo.DNSName and CustomName, and skips what is invalid. own are the
// addresses of the cluster's DNS, which would cause a loop as upstream servers.
func Parse(data, custom map[string]string, own []netip.Addr) (Settings, []Mistake) {
	p := &parser{Hosts: map[string][]netip.Addr{}, Names: map[netip.Addr][]string{}, own: own, custom: custom}
	keys := map[string]func(fields []string) []error{
		"upstream": p.addUpstream, "stub-domains": p.addStub, "hosts": p.addHost,
		"mdns": p.setMulticast, "lan-domains": p.addDomains, "lan-address": p.addAddresses, "lan-grants": p.addGrant,
	}
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if take := keys[key]; take != nil {
			p.eachLine(false, key, data[key], take)
		} else {
			p.mistakes = append(p.mistakes, Mistake{Text: fmt.Sprintf("unknown key %q, expected one of %s", key, strings.Join(slices.Sorted(maps.Keys(keys)), ", "))})
		}
	}
	if len(p.LAN.Addresses) > 0 && len(p.LAN.Domains) == 0 {
		p.mistakes = append(p.mistakes, Mistake{Text: "lan-address: has no effect without lan-domains"})
	}
	p.parseCustom()
	slices.SortStableFunc(p.Stubs, func(a, b Stub) int { return cmp.Compare(len(b.Domain), len(a.Domain)) })
	return p.Settings, p.mistakes
}

// eachLine calls take with the words of each line. # starts a comment.
func (p *parser) eachLine(custom bool, key, text string, take func(fields []string) []error) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(line); len(fields) > 0 {
			p.reject(custom, key, i+1, take(fields)...)
		}
	}
}

func (p *parser) reject(custom bool, key string, line int, errs ...error) {
	for _, err := range errs {
		if err != nil {
			p.mistakes = append(p.mistakes, Mistake{custom, fmt.Sprintf("%s: line %d: %v", key, line, err)})
		}
	}
}

func (p *parser) addUpstream(fields []string) []error {
	servers, errs := p.parseServers(fields)
	p.Upstream = append(p.Upstream, servers...)
	return errs
}

// addStub parses a line with the fields DOMAIN SERVER...
func (p *parser) addStub(fields []string) []error {
	domain, err := parseName(fields[0])
	if err == nil && len(fields) == 1 {
		err = fmt.Errorf("%s has no server, expected DOMAIN SERVER", fields[0])
	}
	if err != nil {
		return []error{err}
	}
	servers, errs := p.parseServers(fields[1:])
	if len(servers) > 0 {
		p.Stubs = append(p.Stubs, Stub{domain + ".", servers})
	}
	return errs
}

// addHost parses a line with the fields ADDRESS NAME...
func (p *parser) addHost(fields []string) (errs []error) {
	addr, err := netip.ParseAddr(fields[0])
	switch {
	case err != nil:
		return []error{fmt.Errorf("%q is not an IP address, expected ADDRESS NAME", fields[0])}
	case len(fields) == 1:
		return []error{fmt.Errorf("%s has no name, expected ADDRESS NAME", fields[0])}
	}
	for _, f := range fields[1:] {
		name, err := ParsePattern(f)
		if name += "."; err != nil {
			errs = append(errs, err)
		} else if !slices.Contains(p.Hosts[name], addr) {
			if p.Hosts[name] = append(p.Hosts[name], addr); name[0] != '*' {
				p.Names[addr] = append(p.Names[addr], name)
			}
		}
	}
	return errs
}

func (p *parser) setMulticast(fields []string) []error {
	switch text := strings.Join(fields, " "); text {
	case "on", "true":
	case "off", "false":
		p.LAN.NoMulticast = true
	default:
		return []error{fmt.Errorf("%q is neither on nor off", text)}
	}
	return nil
}

// maxDomains limits LAN.Domains, which are part of the Table.
const maxDomains = 32

func (p *parser) addDomains(fields []string) (errs []error) {
	for _, f := range fields {
		domain, err := parseName(f)
		if err == nil && len(p.LAN.Domains) == maxDomains {
			err = fmt.Errorf("%s is beyond the limit of %d domains", domain, maxDomains)
		}
		if errs = append(errs, err); err == nil {
			p.LAN.Domains = append(p.LAN.Domains, domain)
		}
	}
	return errs
}

func (p *parser) addAddresses(fields []string) (errs []error) {
	for _, f := range fields {
		if a, err := netip.ParseAddr(f); err != nil {
			errs = append(errs, fmt.Errorf("%q is not an IP address", f))
		} else {
			p.LAN.Addresses = append(p.LAN.Addresses, a.String())
		}
	}
	return errs
}

// addGrant parses a line with the fields NAME NAMESPACE...
func (p *parser) addGrant(fields []string) []error {
	pattern, err := ParsePattern(fields[0])
	if err == nil && len(fields) == 1 {
		err = fmt.Errorf("%s has no namespace, expected NAME NAMESPACE", fields[0])
	}
	for _, namespace := range fields[1:] {
		if namespace != "*" && len(validation.IsDNS1123Label(namespace)) > 0 {
			err = fmt.Errorf("%q is not the name of a namespace", namespace)
		}
	}
	if err == nil {
		p.LAN.Grants = append(p.LAN.Grants, Grant{pattern, fields[1:]})
	}
	return []error{err}
}

// parseName returns a domain name in lower case, without a dot at the end.
func parseName(text string) (string, error) {
	const maxLabel = 63
	name := strings.ToLower(strings.TrimSuffix(text, "."))
	if len(validation.IsDNS1123Subdomain(name)) > 0 || slices.ContainsFunc(strings.Split(name, "."), func(label string) bool { return len(label) > maxLabel }) {
		return "", fmt.Errorf("%.260q is not a domain name", text)
	}
	return name, nil
}

// ParsePattern returns a domain name or a wildcard in lower case, without a dot at the end.
func ParsePattern(text string) (string, error) {
	if rest, ok := strings.CutPrefix(text, "*."); ok && len(text) <= validation.DNS1123SubdomainMaxLength {
		name, err := parseName(rest)
		return "*." + name, err
	}
	return parseName(text)
}

// parseServers returns the valid servers, and an error for each of the others.
func (p *parser) parseServers(fields []string) (servers []Server, errs []error) {
	for _, f := range fields {
		at, err := parseAddress(f, 53)
		if err == nil && slices.Contains(p.own, at.Addr()) {
			err = fmt.Errorf("%s is an address of this DNS server itself", f)
		}
		if errs = append(errs, err); err == nil {
			servers = append(servers, Server{Address: at.String()})
		}
	}
	return servers, errs
}

// parseAddress parses an address with an optional port.
func parseAddress(text string, port uint16) (netip.AddrPort, error) {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at, nil
	}
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%q is not the IP address of a server", text)
	}
	return netip.AddrPortFrom(addr, port), nil
}

package dnsconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// Zones are the domains to which a rule applies.
type Zones []string

// Contain reports whether a name is in any of them.
func (z Zones) Contain(name string) bool {
	return slices.ContainsFunc(z, func(zone string) bool { return Within(zone, name) })
}

// narrow returns the part of the zones that a plugin's own zones leave, which is all if it has none.
func (z Zones) narrow(texts []string) (both Zones, err error) {
	if len(texts) == 0 {
		return z, nil
	}
	for _, text := range texts {
		inner, err := parseZone(text)
		if err != nil {
			return nil, err
		}
		if z.Contain(inner) {
			both = append(both, inner)
		} else {
			both = append(both, slices.DeleteFunc(slices.Clone(z), func(outer string) bool { return !Within(inner, outer) })...)
		}
	}
	if len(both) == 0 {
		return nil, fmt.Errorf("%s is outside of the block's zones", texts[0])
	}
	return both, nil
}

func parseZone(text string) (string, error) {
	if text == "." {
		return text, nil
	}
	name, err := parseName(text)
	return name + ".", err
}

// scope is where a plugin stands.
type scope struct {
	key   string
	zones Zones
}

// parseCustom reads the ConfigMap as k3s imports it: keys that end in .override have plugins for all names, and those that
// end in .server have server blocks. These come first, because CoreDNS prefers the more specific block.
func (p *parser) parseCustom() {
	p.usedFiles = map[string]bool{}
	keys := slices.Sorted(maps.Keys(p.custom))
	for _, suffix := range []string{".server", ".override"} {
		for _, key := range keys {
			if path.Ext(key) != suffix {
				continue
			}
			list, line, err := parseCorefile(p.custom[key])
			p.usedFiles[key] = true
			p.reject(true, key, line, err)
			for _, d := range list {
				if suffix == ".server" {
					p.reject(true, key, d.line, p.addServerBlock(key, d))
				} else {
					p.addPlugin(scope{key, Zones{"."}}, d)
				}
			}
		}
	}
	for _, key := range keys {
		if !p.usedFiles[key] {
			p.mistakes = append(p.mistakes, Mistake{true, fmt.Sprintf("the key %q ends in neither .server nor .override", key)})
		}
	}
}

func (p *parser) addServerBlock(key string, d directive) error {
	s := scope{key: key}
	for text := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(d.words, " "), ",", " ")) {
		zone, err := parseZone(strings.TrimSuffix(strings.TrimPrefix(text, "dns://"), ":53"))
		if err != nil {
			return fmt.Errorf("ignoring the block, because %q is not a domain on port 53", text)
		}
		s.zones = append(s.zones, zone)
	}
	if len(d.block) == 0 || len(s.zones) == 0 {
		return errors.New("expected DOMAIN { PLUGINS }")
	}
	for _, plugin := range d.block {
		if name := plugin.words[0]; name == "acl" || name == "view" || name == "bind" {
			return fmt.Errorf("ignoring the block, because Skiff cannot restrict it with the plugin %s", name)
		}
	}
	for _, plugin := range d.block {
		p.addPlugin(s, plugin)
	}
	return nil
}

func (p *parser) addPlugin(s scope, d directive) {
	var err error
	switch name := d.words[0]; name {
	case "forward":
		err = p.addForward(s, d)
	case "hosts":
		err = p.addHosts(s, d)
	case "rewrite":
		err = p.addRewrite(s, d)
	case "template":
		err = p.addTemplate(s, d)
	case "cache", "errors", "health", "kubernetes", "loadbalance", "loop", "prometheus", "ready", "reload": // what Skiff does anyway
	default:
		err = fmt.Errorf("the plugin %s is not supported", name)
	}
	p.reject(true, s.key, d.line, err)
}

// addForward parses forward FROM TO...
func (p *parser) addForward(s scope, d directive) error {
	if len(d.words) < 3 {
		return errors.New("expected forward DOMAIN SERVER")
	}
	zones, err := s.zones.narrow(d.words[1:2])
	if err != nil {
		return err
	}
	var options Server
	for _, o := range d.block {
		switch o.words[0] {
		case "force_tcp":
			options.TCP = true
		case "tls_servername":
			options.TLSName = o.words[len(o.words)-1]
		case "expire", "health_check", "max_concurrent", "max_fails", "policy", "prefer_udp": // they do not change the answers
		default:
			return fmt.Errorf("forward: the option %s is not supported", o.words[0])
		}
	}
	servers, isOwn, err := p.parseTargets(d.words[2:], options)
	if err != nil || isOwn {
		return err
	}
	for _, zone := range zones {
		switch {
		case zone == "." && len(p.Upstream) == 0:
			p.Upstream = servers
		case zone == "." || slices.ContainsFunc(p.Stubs, func(s Stub) bool { return s.Domain == zone }):
			err = fmt.Errorf("forward: an earlier setting, here or in skiff-dns, has the servers for %q", zone)
		default:
			p.Stubs = append(p.Stubs, Stub{zone, servers})
		}
	}
	return err
}

// parseTargets returns no servers for the box's. isOwn means that the queries go back to the cluster's DNS, which is how a
// server block reaches the names of services.
func (p *parser) parseTargets(texts []string, options Server) (servers []Server, isOwn bool, err error) {
	if len(texts) == 1 && texts[0] == "/etc/resolv.conf" {
		return nil, false, nil
	}
	for _, text := range texts {
		server, port := Server{TCP: options.TCP}, uint16(53)
		text, secure := strings.CutPrefix(strings.TrimPrefix(text, "dns://"), "tls://")
		if secure {
			port = 853
		}
		at, err := parseAddress(text, port)
		if err != nil {
			return nil, false, err
		}
		if server.Address = at.String(); secure {
			server.TLSName = cmp.Or(options.TLSName, at.Addr().String())
		}
		// The loopback address is that of the pod of CoreDNS.
		if !slices.Contains(p.own, at.Addr()) && !at.Addr().IsLoopback() {
			servers = append(servers, server)
		}
	}
	return servers, len(servers) == 0, nil
}

// addHosts parses hosts [FILE [ZONE...]] { ENTRIES }.
func (p *parser) addHosts(s scope, d directive) error {
	zones, err := s.zones.narrow(d.words[min(2, len(d.words)):])
	if err != nil {
		return err
	}
	entries := 0
	add := func(fields []string) (errs []error) {
		entries++
		if _, err := netip.ParseAddr(fields[0]); err != nil {
			return p.addHost(fields)
		}
		for _, name := range fields[1:] {
			if zones.Contain(strings.ToLower(strings.TrimSuffix(name, ".")) + ".") {
				errs = append(errs, p.addHost([]string{fields[0], name})...)
			} else {
				errs = append(errs, fmt.Errorf("%s is outside of the block's zones", name))
			}
		}
		return errs
	}
	for _, o := range d.block {
		if !slices.Contains([]string{"fallthrough", "no_reverse", "reload", "ttl"}, o.words[0]) {
			p.reject(true, s.key, o.line, add(o.words)...)
		}
	}
	if len(d.words) == 1 {
		return nil
	}
	file := path.Base(d.words[1])
	if text, ok := p.custom[file]; ok {
		p.usedFiles[file] = true
		p.eachLine(true, file, text, add)
	} else if entries == 0 && file != "NodeHosts" { // with entries, the file is only named for the sake of the zones
		return fmt.Errorf("hosts: the file %s is not a key of the ConfigMap", d.words[1])
	}
	return nil
}

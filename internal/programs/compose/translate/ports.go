package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/compose"
)

// maxPorts is the API's limit for the host ports of a pod.
const maxPorts = 1000

// port is a published one. number is 0 if any will do.
type port struct {
	number, target    int
	protocol, ip, app string
}

// apiProtocol leaves out the default.
func (p port) apiProtocol() string { return strings.TrimPrefix(p.protocol, "TCP") }

func (p port) isLocal() bool {
	ip, _ := netip.ParseAddr(p.ip)
	return ip.IsLoopback()
}

// portsOf publishes ports as host ports, which behave like Docker's. Without a node, or with replicas, they need a load balancer.
func (t *translator) portsOf(s *service) (list []object) {
	where, p := s.where+".ports", s.pod
	if len(s.Ports) > 0 && (t.onHostNetwork(p) || p.owner().NetworkMode == "none") {
		t.warn(where, "has no effect with this network_mode")
		return nil
	} else if len(s.Ports) > maxPorts {
		t.refuse(where, "a pod can publish %d ports at most: use a smaller range, or `network_mode: host`", maxPorts)
		return nil
	}
	listed := map[port]bool{}
	for _, config := range s.Ports {
		one, ok := t.parsePort(where, config)
		if !ok || slices.Contains(p.published, one) { // files often list a port for each IP family
			continue
		}
		p.published = append(p.published, one)
		entry := port{target: one.target, protocol: one.protocol}
		switch {
		case one.number == 0 && one.ip != "":
			t.warn(where, "%d is not published: choose a port for %s", one.target, one.ip)
		case one.number == 0:
			p.random = append(p.random, one)
		case one.ip != "" && p.replicas() > 1:
			t.refuse(where, "replicas need a load balancer, which cannot be limited to %s: remove the address or the replicas", one.ip)
		case one.ip == "" && (t.request.Node == "" || p.replicas() > 1):
			p.balanced = append(p.balanced, one)
		default:
			t.onNode, entry.number, entry.ip = true, one.number, one.ip
		}
		if t.takePort(s, one); !listed[entry] {
			list = append(list, object{"containerPort", entry.target, "hostPort", entry.number, "hostIP", entry.ip, "protocol", entry.apiProtocol()})
		}
		listed[entry], listed[port{target: one.target, protocol: one.protocol}] = true, true
	}
	for _, one := range exposed(s) {
		if !listed[one] {
			listed[one], list = true, append(list, object{"containerPort", one.target, "protocol", one.apiProtocol()})
		}
	}
	return list
}

// knownPorts returns the ports for the Service with a pod's name. Clients need none, but an Ingress must name one.
func knownPorts(p *pod) []object {
	const most = 20 // more are a range
	var ports []port
	for _, s := range p.members {
		ports = append(ports, exposed(s)...)
	}
	for _, one := range p.published {
		ports = append(ports, port{target: one.target, protocol: one.protocol, app: one.app})
	}
	list := servicePorts(ports)
	return list[:min(len(list), most)]
}

// exposed leaves out ranges: all ports are open in a network anyway.
func exposed(s *service) (list []port) {
	for _, entry := range s.Expose {
		number, protocol, _ := strings.Cut(entry, "/")
		if n, err := strconv.ParseUint(number, 10, 16); err == nil && n > 0 {
			list = append(list, port{target: int(n), protocol: strings.ToUpper(cmp.Or(protocol, "tcp"))})
		}
	}
	return list
}

func (t *translator) parsePort(where string, c types.ServicePortConfig) (port, bool) {
	first, _, isRange := strings.Cut(cmp.Or(c.Published, "0"), "-")
	number, errNumber := strconv.ParseUint(first, 10, 16)
	ip, errIP := netip.ParseAddr(strings.Trim(cmp.Or(c.HostIP, "::"), "[]"))
	p := port{number: int(number), target: int(c.Target), protocol: strings.ToUpper(cmp.Or(c.Protocol, "tcp")), app: c.AppProtocol}
	if errNumber != nil || errIP != nil || c.Target == 0 || c.Target > 65535 || !slices.Contains([]string{"TCP", "UDP", "SCTP"}, p.protocol) {
		t.refuse(where, "%s:%s:%d/%s is not like 127.0.0.1:8080:80/tcp", c.HostIP, c.Published, c.Target, c.Protocol)
		return p, false
	}
	if !ip.IsUnspecified() {
		p.ip = ip.String()
	}
	if isRange {
		t.warn(where, "of %s, only the first port leads to %d", c.Published, c.Target)
	}
	return p, true
}

func (t *translator) takePort(s *service, p port) {
	if p.number == 0 || s.pod.replicas() == 0 {
		return
	}
	for _, other := range t.result.Ports {
		if int(other.Port) == p.number && other.Protocol == p.protocol && (other.HostIP == p.ip || other.HostIP == "" || p.ip == "") {
			t.refuse(s.where+".ports", "%s already has the port %d/%s: choose another one", other.Service, p.number, strings.ToLower(p.protocol))
		}
	}
	t.result.Ports = append(t.result.Ports, compose.Port{Service: s.Name, HostIP: p.ip, Protocol: p.protocol, Port: int32(p.number)})
}

func servicePorts(ports []port) (list []object) {
	seen := map[string]bool{}
	for _, one := range ports {
		number := cmp.Or(one.number, one.target)
		if id := fmt.Sprint(strings.ToLower(one.protocol), "-", number); !seen[id] {
			seen[id] = true
			list = append(list, object{"name", id, "port", number, "targetPort", one.target, "protocol", one.apiProtocol(), "appProtocol", one.app})
		}
	}
	return list
}

// addService adds a Service for some ports of a pod, and returns its name.
func (t *translator) addService(p *pod, suffix, kind string, ports []port) string {
	name := t.name("Service", p.name+" "+suffix, p.name+"-"+suffix)
	// As with Docker, ports are open whatever the health check says. Traefik, however, avoids the unhealthy.
	t.add("v1", "Service", name, object{"labels", t.labels(p.name)},
		"spec", object{"type", kind, "selector", t.labels(p.name), "publishNotReadyAddresses", kind != "", "ports", servicePorts(ports)})
	return name
}

// publishedRule admits everybody to the published ports.
func publishedRule(ports []port) object {
	slices.SortFunc(ports, func(a, b port) int { return cmp.Or(cmp.Compare(a.protocol, b.protocol), a.target-b.target) })
	var list []object
	for i := 0; i < len(ports); {
		first, last := ports[i], ports[i].target
		for ; i < len(ports) && ports[i].protocol == first.protocol && ports[i].target <= last+1; i++ {
			last = ports[i].target
		}
		if last == first.target {
			last = 0
		}
		list = append(list, object{"port", first.target, "endPort", last, "protocol", first.apiProtocol()})
	}
	return object{"ports", list}
}

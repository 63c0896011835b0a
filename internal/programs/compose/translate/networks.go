package translate

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/containeroptions"
	"skiff/internal/protocol/podlan"
)

// onHostNetwork includes the external network host, which is another way to say it.
func (t *translator) onHostNetwork(p *pod) bool {
	return p.owner().NetworkMode == "host" || slices.ContainsFunc(sorted(p.owner().Networks), func(key string) bool {
		return t.Networks[key].Name == "host" || t.Networks[key].Driver == "host"
	})
}

// networksOf returns the keys of the networks in which a pod is.
func (t *translator) networksOf(p *pod) []string {
	if t.onHostNetwork(p) {
		return nil
	}
	return sorted(p.owner().Networks)
}

// networkLabel is the label of a network's pods, Services and namespaces. Projects that use one name share the network.
func (t *translator) networkLabel(key string) string {
	name := t.Networks[key].Name
	if !annotationKey.MatchString(name) || strings.Contains(name, "/") {
		name = label(name)
	}
	return containeroptions.NetworkPrefix + name
}

func (t *translator) networkLabels(p *pod) map[string]string {
	labels := map[string]string{}
	for _, key := range t.networksOf(p) {
		labels[t.networkLabel(key)] = "true"
	}
	return labels
}

// peersOf selects the pods of a network. Those of other namespaces only count if an administrator has labeled these.
func (t *translator) peersOf(key string) []object {
	members := object{"matchLabels", object{t.networkLabel(key), "true"}}
	return []object{{"podSelector", members}, {"namespaceSelector", members, "podSelector", members}}
}

func systemPeer(app string) object {
	return object{
		"namespaceSelector", object{"matchLabels", object{"kubernetes.io/metadata.name", "kube-system"}},
		"podSelector", object{"matchLabels", object{"k8s-app", app}},
	}
}

// addNetworks isolates the project as Docker does: a pod is reached from its networks, and at its published ports.
func (t *translator) addNetworks() {
	for _, p := range t.pods {
		for _, key := range t.networksOf(p) {
			t.checkNetwork(key)
			name := t.name("NetworkPolicy", "networks."+key, t.app+"-network-"+key)
			t.add("networking.k8s.io/v1", "NetworkPolicy", name, nil, "spec", object{
				"podSelector", object{"matchLabels", object{t.networkLabel(key), "true", compose.ProjectLabel, t.app}},
				"ingress", []object{{"from", append(t.peersOf(key), systemPeer("skiff-ingress"))}},
			})
		}
		if !t.onHostNetwork(p) {
			t.addPodPolicy(p)
		}
		if len(p.balanced) > 0 {
			t.addService(p, "ports", "LoadBalancer", p.balanced)
		}
		if len(p.random) > 0 {
			t.addService(p, "random-ports", "NodePort", p.random)
		}
	}
}

func (t *translator) checkNetwork(key string) {
	n, where := t.Networks[key], "networks."+key
	if !slices.Contains([]string{"", "bridge", "overlay", "default"}, n.Driver) && !isLAN(n) {
		t.warn(where+".driver", "has no effect: pods are in the cluster's network")
	}
	if len(n.DriverOpts) > 0 && !isLAN(n) {
		t.warn(where+".driver_opts", "has no effect: pods are in the cluster's network")
	}
	if bool(n.External) && t.request.Namespace != "" {
		t.warn(where, "only reaches other namespaces if an administrator labels this one with %s=true", t.networkLabel(key))
	}
}

func (t *translator) addPodPolicy(p *pod) {
	networks, none := t.networksOf(p), p.owner().NetworkMode == "none"
	if mode := p.owner().NetworkMode; !slices.Contains([]string{"", "none", "bridge", "default"}, mode) {
		t.refuse(p.owner().where+".network_mode", "%s is not known: list it in networks", mode)
	}
	var ingress, egress []object
	directions := []string{"Ingress"}
	// A port on loopback is only for the node, which reaches its pods anyway.
	if open := slices.DeleteFunc(slices.Clone(p.published), port.isLocal); len(open) > 0 {
		ingress = []object{publishedRule(open)}
	}
	if len(networks) == 0 && !none {
		ingress = append(ingress, object{"from", []object{systemPeer("skiff-ingress")}})
	}
	if none || len(networks) > 0 && !slices.ContainsFunc(networks, func(key string) bool { return !t.Networks[key].Internal }) {
		directions = append(directions, "Egress")
		if !none {
			egress = []object{{"to", append(slices.Concat(mapped(networks, t.peersOf)...), systemPeer("kube-dns"))}}
		}
	}
	if len(ingress) > 0 || len(directions) > 1 {
		t.add("networking.k8s.io/v1", "NetworkPolicy", t.name("NetworkPolicy", p.owner().where, p.name), object{"labels", t.labels(p.name)},
			"spec", object{"podSelector", object{"matchLabels", t.labels(p.name)}, "policyTypes", directions, "ingress", ingress, "egress", egress})
	}
}

func (t *translator) addNamespace() {
	labels, annotations := t.labels(""), object{podlan.AllowedAnnotation, strings.Join(t.lanAddresses, ",")}
	for _, p := range t.pods {
		maps.Copy(labels, t.networkLabels(p))
	}
	t.add("v1", "Namespace", t.result.Namespace, object{"labels", labels, "annotations", annotations})
}

func isLAN(n types.NetworkConfig) bool { return n.Driver == "macvlan" || n.Driver == "ipvlan" }

// lanAnnotation asks for an address in the LAN for a pod in a macvlan network, and checks its other addresses.
func (t *translator) lanAnnotation(p *pod) map[string]string {
	notes, s := map[string]string{}, p.owner()
	for _, key := range t.networksOf(p) {
		n, c, where := t.Networks[key], cmp.Or(s.Networks[key], &types.ServiceNetworkConfig{}), s.where+".networks."+key
		t.checkFixedAddress(where+".ipv6_address", s, c.Ipv6Address)
		if !isLAN(n) {
			t.checkFixedAddress(where+".ipv4_address", s, c.Ipv4Address)
			continue
		}
		request := cmp.Or(c.Ipv4Address, "dhcp")
		if parent := n.DriverOpts["parent"]; parent != "" {
			request += "@" + parent
		}
		if _, err := podlan.Parse(request); err != nil || len(notes) > 0 {
			t.refuse(where, "a pod can have one address in the LAN, such as 192.168.1.50")
		}
		notes[podlan.Annotation], t.lanAddresses = request, append(t.lanAddresses, request)
	}
	return notes
}

// checkFixedAddress refuses an address that the project evidently relies on.
func (t *translator) checkFixedAddress(where string, s *service, address string) {
	if address == "" {
		return
	}
	whole := regexp.MustCompile(`(^|[^\d.])` + regexp.QuoteMeta(address) + `($|\D)`)
	for _, name := range sorted(t.services) {
		other := t.services[name]
		uses := slices.Concat(other.Environment.ToMapping().Values(), other.Command, other.Entrypoint, other.ExtraHosts.AsList("="))
		if other != s && slices.ContainsFunc(uses, whole.MatchString) {
			t.refuse(where, "a pod cannot have a fixed address, and %s uses %s: write %s there", name, address, s.Name)
			return
		}
	}
	t.warn(where, "has no effect: wherever %s is configured, write %s", address, s.Name)
}

// addNames adds the Service that gives a pod its names. It has no address of its own, so all ports work.
func (t *translator) addNames(p *pod) {
	var aliases []string
	for _, s := range p.members {
		aliases = append(aliases, s.Name, t.containerName(s))
		if !t.onHostNetwork(p) {
			aliases = append(aliases, s.Hostname, fullHostname(s))
		}
		for _, key := range sorted(s.Networks) {
			aliases = append(aliases, cmp.Or(s.Networks[key], &types.ServiceNetworkConfig{}).Aliases...)
		}
	}
	for _, name := range sorted(t.services) {
		for _, link := range t.services[name].Links {
			if target, alias, _ := strings.Cut(link, ":"); t.services[target] != nil && t.services[target].pod == p {
				aliases = append(aliases, alias)
			}
		}
	}
	aliases = slices.Compact(slices.Sorted(slices.Values(mapped(aliases, strings.ToLower))))
	aliases = slices.DeleteFunc(aliases, func(alias string) bool { return alias == "" || alias == p.name })
	if kept := containeroptions.Aliases(strings.Join(aliases, ",")); len(kept) < len(aliases) {
		t.warn(p.owner().where, "of its further names, only these work: %s", strings.Join(kept, ", "))
		aliases = kept
	}
	for _, alias := range aliases {
		if other := t.services[t.taken[[2]string{"Service", alias}]]; other != nil && other.pod != p && other.pod.name == alias {
			t.warn(p.owner().where, "the name %s only leads to the service %s", alias, other.Name)
		}
	}
	labels := t.labels(p.name)
	maps.Copy(labels, t.networkLabels(p))
	note := object{containeroptions.AliasesAnnotation, noted{"Further names, which only Skiff's DNS knows.", strings.Join(aliases, ",")}}
	t.add("v1", "Service", p.name, object{"labels", labels, "annotations", note},
		"spec", object{"clusterIP", "None", "publishNotReadyAddresses", true, "selector", t.labels(p.name), "ports", knownPorts(p)})
}

func fullHostname(s *service) string {
	if s.Hostname == "" || s.DomainName == "" {
		return s.Hostname
	}
	return s.Hostname + "." + s.DomainName
}

var dnsName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)

// resolver returns the fields for the pod's host name, hosts file and DNS.
func (t *translator) resolver(p *pod) object {
	var hosts []object
	for _, s := range p.members {
		if s.Uts == "host" && !t.onHostNetwork(p) {
			t.warn(s.where+".uts", "has no effect without `network_mode: host`")
		}
		if s != p.owner() && s.Hostname+s.DomainName+strings.Join(slices.Concat(s.DNS, s.DNSSearch, s.DNSOpts), "") != "" {
			t.warn(s.where, "has the host name and the DNS settings of %s, whose network it shares", p.owner().Name)
		}
		for _, name := range sorted(s.ExtraHosts) {
			for _, address := range s.ExtraHosts[name] {
				if _, err := netip.ParseAddr(address); err == nil && dnsName.MatchString(strings.ToLower(name)) {
					hosts = append(hosts, object{"ip", address, "hostnames", []string{strings.ToLower(name)}})
				} else {
					s.options.Hosts = with(s.options.Hosts, name, address)
				}
			}
		}
	}
	return slices.Concat(t.hostname(p), object{"hostAliases", hosts}, t.dns(p))
}

func (t *translator) hostname(p *pod) object {
	const longest = 63
	s := p.owner()
	switch name := strings.ToLower(fullHostname(s)); {
	case name == "" && s.DomainName != "":
		t.warn(s.where+".domainname", "has no effect without a hostname")
	case name == "" && p.replicas() <= 1 && !t.onHostNetwork(p):
		// Others could not resolve the pod's name, and RabbitMQ would not find its data under the next one.
		return object{"hostname", p.name}
	case name == "":
	case t.onHostNetwork(p):
		t.warn(s.where+".hostname", "has no effect with `network_mode: host`")
	case !dnsName.MatchString(name) || len(name) > longest:
		t.warn(s.where+".hostname", "the container calls itself %s; others find it under both names", label(name))
		return object{"hostname", label(name)}
	case strings.Contains(name, "."):
		return object{"hostnameOverride", name}
	default:
		return object{"hostname", name}
	}
	return nil
}

// dns only uses other servers if the pod needs no names of services. Docker would ask them for all other names.
func (t *translator) dns(p *pod) object {
	const maxServers = 3
	s, policy := p.owner(), ""
	servers := []string(s.DNS)[:min(len(s.DNS), maxServers)]
	switch networks := t.networksOf(p); {
	case len(servers) == 0:
	case len(networks) == 0 || len(t.pods) == 1 && !slices.ContainsFunc(networks, func(key string) bool { return bool(t.Networks[key].External) }):
		policy = "None"
	default:
		t.warn(s.where+".dns", "has no effect: the cluster's DNS knows the other services, and asks the node's servers for other names")
		servers = nil
	}
	options := mapped(s.DNSOpts, func(option string) object {
		name, value, _ := strings.Cut(option, ":")
		return object{"name", name, "value", value}
	})
	// Services are found through the search path, which ndots:0 would try last, or never.
	options = slices.DeleteFunc(options, func(o object) bool { return policy == "" && o[1] == "ndots" && o[3] == "0" })
	searches := slices.DeleteFunc(mapped(s.DNSSearch, strings.ToLower), func(domain string) bool { return domain == "." || domain == "" })
	return object{"dnsPolicy", policy, "dnsConfig", object{"nameservers", servers, "searches", searches, "options", options}}
}

package translate

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// settings are the labels of one router, service or middleware of Traefik, by the rest of their keys. Traefik
// ignores the case of these, so they are in lower case, except for the names of headers.
type settings map[string]string

// take returns a value and removes it, so that only what is not understood remains.
func (s settings) take(key string) string {
	defer delete(s, key)
	return s[key]
}

// traefikItem is a router, service or middleware, and owner the service that has its labels.
type traefikItem struct {
	owner *service
	settings
}

// traefik has a project's labels.
type traefik struct {
	*translator
	routers, backends, middlewares map[string]*traefikItem
	// routed has the ports of each pod that routes lead to. visited has the middlewares that have been translated.
	routed  map[*pod][]port
	visited map[string]bool
}

// route is a translated router.
type route struct {
	name, rule, resolver, tlsOptions string
	entryPoints, middlewares         []string
	priority                         int
	tls                              bool
	// service is the name of the Service, and more has Traefik's further settings for it.
	service string
	port    int
	more    object
}

// addRoutes prefers Ingresses, which need no custom resources.
func (t *translator) addRoutes() {
	k := &traefik{
		translator: t, routers: map[string]*traefikItem{}, backends: map[string]*traefikItem{}, middlewares: map[string]*traefikItem{},
		routed: map[*pod][]port{}, visited: map[string]bool{},
	}
	for _, name := range sorted(t.services) {
		k.collect(t.services[name])
	}
	var routes []route
	for _, name := range sorted(k.routers) {
		if r, ok := k.route(name); ok {
			routes = append(routes, r)
		}
	}
	add := k.addIngress
	if slices.ContainsFunc(routes, func(r route) bool { return r.hosts() == nil }) {
		t.warn("Traefik's labels", "become IngressRoutes, for which the servers need `enable: [traefik]` in their configuration")
		add = k.addIngressRoute
	}
	for _, r := range routes {
		add(r)
	}
}

var traefikLabel = regexp.MustCompile(`(?i)^traefik\.http\.(routers|services|middlewares)\.([^.]+)\.(.+?)((?:custom(?:request|response)headers\.).+)?$`)

func (k *traefik) collect(s *service) {
	enabled, routers := "", 0
	for key, value := range s.Labels {
		if strings.EqualFold(key, "traefik.enable") {
			enabled = strings.ToLower(value)
		}
	}
	for _, key := range sorted(s.Labels) {
		m, lower := traefikLabel.FindStringSubmatch(key), strings.ToLower(key)
		switch {
		case enabled == "false" || !strings.HasPrefix(lower, "traefik.") || lower == "traefik.enable" || strings.HasPrefix(lower, "traefik.docker."):
		case m == nil:
			k.warn(s.where+".labels", "%s has no effect: only the labels of Traefik 2 and 3 for HTTP become routes", key)
		default:
			items := map[string]map[string]*traefikItem{"routers": k.routers, "services": k.backends, "middlewares": k.middlewares}[strings.ToLower(m[1])]
			if items[m[2]] == nil {
				items[m[2]] = &traefikItem{s, settings{}}
			}
			field, header, hasHeader := strings.Cut(m[4], ".")
			if field = strings.ToLower(m[3] + field); hasHeader {
				field += "." + header
			}
			if items[m[2]].settings[field] = s.Labels[key]; strings.EqualFold(m[1], "routers") {
				routers++
			}
		}
	}
	if enabled == "true" && routers == 0 {
		k.warn(s.where+".labels", "there is no route without a label like traefik.http.routers.%s.rule=Host(`%[1]s.example.com`)", s.container)
	}
}

func list(value string) []string {
	return slices.DeleteFunc(mapped(strings.Split(value, ","), strings.TrimSpace), func(s string) bool { return s == "" })
}

func (k *traefik) route(name string) (r route, ok bool) {
	item := k.routers[name]
	s, where := maps.Clone(item.settings), item.owner.where+".labels"
	maps.DeleteFunc(s, func(key, _ string) bool {
		return strings.HasPrefix(key, "tls.domains") || strings.HasPrefix(key, "observability.") || key == "rulesyntax"
	})
	r = route{name: k.name("route", name, name), rule: s.take("rule"), entryPoints: list(s.take("entrypoints")), resolver: s.take("tls.certresolver")}
	r.priority, _ = strconv.Atoi(s.take("priority"))
	if options, _, _ := strings.Cut(s.take("tls.options"), "@"); options != "" && options != "default" {
		r.tlsOptions = label(options)
		k.warn(where, "the route %s is closed until there is a TLSOption %s", name, r.tlsOptions)
	}
	r.tls = slices.ContainsFunc(sorted(item.settings), func(key string) bool { return strings.HasPrefix(key, "tls") }) && s.take("tls") != "false"
	if !k.setBackend(&r, item.owner, s.take("service")) || r.rule == "" {
		k.warn(where, "the router %s needs a rule, and a service of this project: there is no route", name)
		return r, false
	}
	for i, point := range r.entryPoints {
		r.entryPoints[i] = cmp.Or(map[string]string{"http": "web", "https": "websecure", "websecure": "websecure"}[strings.ReplaceAll(strings.ToLower(point), "-", "")], point)
		if r.entryPoints[i] != "web" && r.entryPoints[i] != "websecure" {
			k.warn(where, "the route %s is not served on the entry point %s: Skiff has web and websecure", name, point)
		}
	}
	r.middlewares = mapped(list(s.take("middlewares")), func(ref string) string { return k.middleware(where, ref) })
	if len(s) > 0 {
		k.warn(where, "the route %s is closed, because Skiff does not know %s", name, strings.Join(sorted(s), ", "))
		r.middlewares = append(r.middlewares, k.name("Middleware", "?", "unknown-label"))
	}
	return r, true
}

// setBackend uses the only service in the owner's labels if the router names none, as Traefik does.
func (k *traefik) setBackend(r *route, owner *service, name string) bool {
	s := settings{}
	if item := k.backends[strings.TrimSuffix(name, "@docker")]; item != nil {
		owner, s = item.owner, maps.Clone(item.settings)
	} else if name == "noop@internal" {
		r.service = name
		return true
	} else if name != "" && name != owner.Name+"-"+k.Name && name != owner.Name {
		return false
	} else if own := slices.DeleteFunc(sorted(k.backends), func(name string) bool { return k.backends[name].owner != owner }); len(own) > 1 {
		return false
	} else if len(own) == 1 {
		s = maps.Clone(k.backends[own[0]].settings)
	}
	number, _ := strconv.ParseUint(s.take("loadbalancer.server.port"), 10, 16)
	if r.port = cmp.Or(int(number), lowestPort(owner)); r.port == 0 {
		r.port = 80
		k.warn(owner.where+".labels", "routes lead to port 80; for another one, add traefik.http.services.%s.loadbalancer.server.port", owner.container)
	}
	if scheme := s.take("loadbalancer.server.scheme"); scheme != "" && scheme != "http" {
		r.more = append(r.more, "scheme", scheme)
	}
	if s.take("loadbalancer.passhostheader") == "false" {
		r.more = append(r.more, "passHostHeader", new(false))
	}
	if name, on := s.take("loadbalancer.sticky.cookie.name"), s.take("loadbalancer.sticky.cookie"); name != "" || on == "true" {
		r.more = append(r.more, "sticky", object{"cookie", &object{"name", name}})
	}
	if len(s) > 0 {
		k.warn(owner.where+".labels", "%s has no effect", strings.Join(sorted(s), ", "))
	}
	r.service = k.serviceFor(owner.pod, r.port)
	return true
}

// serviceFor returns the name of a Service with a port of a pod.
func (k *traefik) serviceFor(p *pod, number int) string {
	k.routed[p] = append(k.routed[p], port{target: number, protocol: "TCP"})
	return k.addService(p, "http", "", k.routed[p])
}

func lowestPort(s *service) (lowest int) {
	for _, p := range slices.Concat(exposed(s), s.pod.published) {
		if p.protocol == "TCP" && (lowest == 0 || p.target < lowest) {
			lowest = p.target
		}
	}
	return lowest
}

var hostRule = regexp.MustCompile("^\\s*Host\\(`([^`]+)`\\)\\s*$")

// hosts returns nil unless an Ingress can stand for the route.
func (r route) hosts() (hosts []string) {
	if len(r.middlewares)+len(r.more)+len(r.tlsOptions) > 0 || r.priority != 0 || r.port == 0 ||
		slices.ContainsFunc(r.entryPoints, func(e string) bool { return e != "web" && e != "websecure" }) {
		return nil
	}
	for term := range strings.SplitSeq(r.rule, "||") {
		m := hostRule.FindStringSubmatch(term)
		if m == nil || !dnsName.MatchString(m[1]) || strings.Trim(m[1], "0123456789.") == "" {
			return nil
		}
		hosts = append(hosts, m[1])
	}
	return hosts
}

func (k *traefik) addIngress(r route) {
	backend := object{"service", object{"name", r.service, "port", object{"number", r.port}}}
	rules := mapped(r.hosts(), func(host string) object {
		return object{"host", host, "http", object{"paths", []object{{"path", "/", "pathType", "Prefix", "backend", backend}}}}
	})
	var tls []object
	if r.tls || slices.Equal(r.entryPoints, []string{"websecure"}) {
		tls = []object{{"hosts", r.hosts()}}
	}
	note := object{"traefik.ingress.kubernetes.io/router.entrypoints", strings.Join(r.entryPoints, ",")}
	k.add("networking.k8s.io/v1", "Ingress", r.name, object{"annotations", note}, "spec", object{"tls", tls, "rules", rules})
}

func (k *traefik) addIngressRoute(r route) {
	var tls *object
	if r.tls {
		tls = &object{"certResolver", r.resolver, "options", object{"name", r.tlsOptions}}
	}
	backend := append(object{"name", r.service, "port", r.port}, r.more...)
	if r.port == 0 {
		backend = append(backend, "kind", "TraefikService")
	}
	rule := object{"kind", "Rule", "match", r.rule, "priority", r.priority, "middlewares", mapped(r.middlewares, nameOf), "services", []object{backend}}
	k.add(traefikAPI, "IngressRoute", r.name, nil, "spec", object{"entryPoints", r.entryPoints, "routes", []object{rule}, "tls", tls})
}

func nameOf(name string) object { return object{"name", name} }

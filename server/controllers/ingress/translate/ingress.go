package translate

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/ingressconfig"
)

// legacyClassAnnotation specified the class before there was a field for it.
const legacyClassAnnotation = "kubernetes.io/ingress.class"

func ingressObject(ing *networkingv1.Ingress) object {
	return object{ing, networkingv1.SchemeGroupVersion.String(), "Ingress"}
}

// selectIngresses finds those of the built-in proxy.
func (t *translator) selectIngresses() {
	for _, ing := range oldestFirst(t.Ingresses) {
		if c := t.classFor(ingressObject(ing), className(ing)); c != nil {
			t.out.Ingresses, t.out.ClassOf[ing] = append(t.out.Ingresses, ing), c
		}
	}
}

func className(ing *networkingv1.Ingress) string {
	return ptr.Deref(ing.Spec.IngressClassName, ing.Annotations[legacyClassAnnotation])
}

// checkClass returns why a class closes the routes of a namespace, or nil.
func (t *translator) checkClass(c *IngressClass, namespace string) error {
	return cmp.Or(c.closed, t.check(c.object, namespace, ""))
}

// checkOneClass returns an error if the annotation names another class than the field, which may be a default. Either can be the one for the LAN.
func (t *translator) checkOneClass(i *ingress) error {
	name := i.GetAnnotations()[legacyClassAnnotation]
	if other, exists := t.ingressClasses[name]; name == "" || !exists || other == i.class {
		return nil
	}
	return closure(i.object, legacyClassAnnotation, fmt.Sprintf("the annotation %s names the class %s, but spec.ingressClassName another one", legacyClassAnnotation, name))
}

// hostsOf returns the sorted hosts of an Ingress's rules and TLS entries.
func hostsOf(ing *networkingv1.Ingress) []string {
	hosts := ruleHosts(ing)
	for _, entry := range ing.Spec.TLS {
		hosts = append(hosts, tlsHosts(ing, entry)...)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// ruleHosts returns the sorted hosts of an Ingress's rules. A default backend without rules is for all hosts.
func ruleHosts(ing *networkingv1.Ingress) (hosts []string) {
	if len(ing.Spec.Rules) == 0 {
		return []string{""}
	}
	for _, rule := range ing.Spec.Rules {
		hosts = append(hosts, rule.Host)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// hostPath is what only one Ingress can have. The default backend has no path.
type hostPath struct {
	host     string
	path     ingressconfig.Condition
	onlyHTTP bool
	// port is that of its class for HTTP.
	port uint16
}

// ingress is the state of the translation of one Ingress or IngressRoute.
type ingress struct {
	*translator
	object
	class *IngressClass
	// spec is nil for an IngressRoute.
	spec    *networkingv1.IngressSpec
	options options
	draft   *draft
	// usable has the hosts that it may use, and secured those that it has a TLS entry for.
	usable, secured map[string]bool
	// claimed are the paths that it has got.
	claimed []hostPath

	isForTraefik, isForNginx bool
}

func (t *translator) newIngress(o object, class *IngressClass) *ingress {
	return &ingress{translator: t, object: o, class: class, draft: t.newDraft(o.GetNamespace()), usable: map[string]bool{}, secured: map[string]bool{}}
}

func (t *translator) addIngress(from *networkingv1.Ingress) {
	i := t.newIngress(ingressObject(from), t.out.ClassOf[from])
	if i.spec, i.options = &from.Spec, t.parseAnnotations(i.object, i.class); i.options.canary {
		t.warn(i.object, "UnsupportedAnnotation", "Ignoring this Ingress, because canaries are not supported: use an HTTPRoute with weights")
		return
	}
	i.options.route.Error = cmp.Or(i.options.route.Error, t.close(i.object, cmp.Or(t.checkClass(i.class, from.Namespace), t.checkOneClass(i), t.checkPolicies(i.object, from.Namespace, ""))))
	i.isForTraefik, i.isForNginx = isFor(from, "traefik", traefikPrefix), isFor(from, "nginx", annotationPrefix)
	i.useHosts(hostsOf(from))
	hosts := slices.DeleteFunc(ruleHosts(from), func(host string) bool { return !i.usable[host] })
	for _, entry := range from.Spec.TLS {
		entry.Hosts = tlsHosts(from, entry)
		i.addTLS(entry, hosts, !usesCertManager(from.Annotations))
	}
	for _, rule := range from.Spec.Rules {
		if i.usable[rule.Host] && rule.HTTP != nil {
			for _, path := range rule.HTTP.Paths {
				i.addPath(rule.Host, path)
			}
		}
	}
	for _, host := range hosts {
		i.addDefaults(host)
		if !i.secured[host] {
			i.addCertificates(host, t.defaultCertificate(i.class, from.Namespace, host))
		}
	}
	i.protectHosts(hosts)
	i.finish(i.isProtected())
}

// isFor reports whether the class or an annotation of an Ingress shows that it was written for a controller.
func isFor(ing *networkingv1.Ingress, class, prefix string) bool {
	for key := range ing.Annotations {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return strings.Contains(className(ing), class)
}

// useHosts returns those that the object may use.
func (i *ingress) useHosts(hosts []string) []string {
	return slices.DeleteFunc(hosts, func(host string) bool {
		i.usable[host] = i.mayUse(i.object, host, i.GetNamespace())
		return !i.usable[host]
	})
}

// finish adds the draft to the configuration.
func (i *ingress) finish(isProtected bool) {
	if err := i.commit(i.GetNamespace(), i.draft); err != nil {
		i.warn(i.object, "LimitExceeded", "Ignoring this %s, because %v", i.kind, err)
		for _, p := range i.claimed {
			delete(i.paths, p)
		}
		if isProtected {
			i.options.closedHost = notAdded(i.object, err)
		}
	}
	for host := range i.usable {
		i.closeHost(i.GetNamespace(), host, i.options.closedHost, i.class.HTTP, i.class.HTTPS)
	}
}

// isProtected reports whether other routes must not get the requests that are meant for the Ingress.
func (i *ingress) isProtected() bool {
	r := &i.options.route
	return r.Error != nil || r.BasicAuth != nil || r.ClientAuth != nil || r.Access.Restricts() || len(r.Filters) > 0
}

// add adds a route. Over HTTPS, one that is only for HTTP responds with an error, so that no broader route gets its requests.
// It gives way to a twin for HTTPS, which users of Traefik often have.
func (i *ingress) add(r ingressconfig.Route) {
	if i.options.onlyHTTP {
		secure := ingressconfig.Route{Source: r.Source, Created: math.MaxInt64, Bindings: r.Bindings[1:], Matches: r.Matches}
		secure.Error, r.Bindings = errorOf(http.StatusNotFound, errors.New("it is only served over HTTP")), r.Bindings[:1]
		i.draft.addRoute(secure)
	}
	i.draft.addRoute(r)
}

// addTLS gives each host of an entry the certificate in the Secret if that fits, and otherwise a default or an automatic one. public allows ACME.
func (i *ingress) addTLS(entry networkingv1.IngressTLS, ruleHosts []string, public bool) {
	hosts := entry.Hosts
	if len(hosts) == 0 {
		hosts = ruleHosts
	}
	cert, err := userCertificate{}, errNoSecret
	if entry.SecretName != "" {
		cert, err = i.certificate(i.object, i.GetNamespace(), entry.SecretName)
	}
	missing := errors.Is(err, errNoSecret)
	if err != nil && !missing {
		i.warn(i.object, "InvalidCertificate", "Using a default certificate, or one of the cluster's own CA, because %v", err)
	}
	for _, host := range hosts {
		// An entry without hosts is compared with those of all rules.
		if i.draft.usage.entries++; i.draft.isFull() {
			return
		}
		if !i.usable[host] {
			continue
		}
		var certificates []string
		switch i.secured[host] = true; {
		case err == nil && cert.covers(host):
			certificates = []string{i.use(cert)}
		case err == nil && len(entry.Hosts) == 0:
			delete(i.secured, host) // the entry is for other rules
			continue
		case err == nil:
			i.warn(i.object, "InvalidCertificate", "Using a default certificate, or one of the cluster's own CA, for %s, because the one in the Secret %s is not valid for it", host, entry.SecretName)
			fallthrough
		default:
			if certificates = i.defaultCertificate(i.class, i.GetNamespace(), host); certificates == nil && host != "" {
				certificates = i.automatic(i.object, host, missing && public)
			}
		}
		i.addCertificates(host, certificates)
	}
}

// addCertificates does nothing for a guest, which must not replace the owner's.
func (i *ingress) addCertificates(host string, names []string) {
	if _, owner := i.hosts.Covering(host); len(names) > 0 && (host == "" || owner.Namespace == i.GetNamespace()) {
		i.draft.addHost(ingressconfig.Host{Port: i.class.HTTPS, Host: host, Certificates: names})
	}
}

// usesCertManager reports whether cert-manager is about to create the Secret.
func usesCertManager(annotations map[string]string) bool {
	return annotations["cert-manager.io/issuer"] != "" || annotations["cert-manager.io/cluster-issuer"] != ""
}

func (i *ingress) addPath(host string, path networkingv1.HTTPIngressPath) {
	if i.draft.isFull() {
		return
	}
	value := cmp.Or(path.Path, "/")
	m := ingressconfig.Match{Path: ingressconfig.Condition{Type: ingressconfig.StringPrefix, Value: value}, Rank: len(value)}
	switch pathType := ptr.Deref(path.PathType, networkingv1.PathTypeImplementationSpecific); {
	case pathType == networkingv1.PathTypeExact:
		m.Path.Type = ingressconfig.Exact
	case i.options.useRegexp:
		m.Path = ingressconfig.Condition{Type: ingressconfig.Regexp, Value: "(?i)^(?:" + value + ")"}
	case pathType == networkingv1.PathTypeImplementationSpecific && i.options.exact && !strings.Contains(value, "{"): // a pattern in Traefik 2
		m.Path.Type = ingressconfig.Exact
	case pathType == networkingv1.PathTypePrefix || value == "/":
		m = prefixMatch(value)
	}
	r := i.route(host, m, &path.Backend)
	if m.Path.Type == ingressconfig.Regexp {
		if _, err := regexpSize(m.Path.Value); err != nil {
			// Its requests must not go to a route with less protection.
			i.warn(i.object, "InvalidPath", "The path %s responds with an error: %v", value, err)
			r.Matches[0], r.Error = literalPrefix(value, m.Rank), errorOf(http.StatusServiceUnavailable, errors.New("a path is not a valid regular expression"))
		}
	} else if i.isProtected() && m.Path.Type != ingressconfig.Exact && (strings.ContainsAny(value, `*?([{|^$\`) || strings.HasPrefix(value, "/~/") || strings.Contains(value, ".+")) {
		// Other controllers take this for a pattern, and so does ingress-nginx if any Ingress of the host has use-regex.
		why := fmt.Errorf("the protected path %s looks like a pattern: write it as a regular expression, and set %suse-regex", value, annotationPrefix)
		if r.Matches[0] = literalPrefix(value, m.Rank); r.Error == nil {
			r.Error = i.close(i.object, why)
		}
	}
	if !i.claim(hostPath{host: host, path: m.Path}, "the path "+host+value) {
		return
	}
	i.add(r)
	if b := (ingressconfig.Binding{Port: i.class.HTTPS, Host: host}); i.options.passthrough && value == "/" && i.mayPassThrough(b) {
		i.draft.addHost(ingressconfig.Host{Binding: b, Stream: &ingressconfig.Stream{Source: i.source(), Backends: r.Backends, Access: r.Access}})
	}
}

// mayPassThrough reports whether the Ingress can have all TLS connections to a host.
func (i *ingress) mayPassThrough(b ingressconfig.Binding) bool {
	if b.Host == "" || i.out.Owners[b.Host].Namespace != i.GetNamespace() || i.options.route.BasicAuth != nil || i.options.route.ClientAuth != nil || i.options.route.Error != nil || len(i.options.route.Filters) > 0 {
		i.warn(i.object, "InvalidAnnotation", "Ignoring ssl-passthrough, which needs a host of this namespace, and cannot be combined with authentication, rate limits or middlewares")
		return false
	}
	return i.claimStream(i.object, b)
}

// prefixMatch returns the match for whole elements of a path, for which a final slash makes no difference.
func prefixMatch(path string) ingressconfig.Match {
	path = "/" + strings.Trim(path, "/")
	return ingressconfig.Match{Path: ingressconfig.Condition{Type: ingressconfig.Prefix, Value: path}, Rank: len(path)}
}

// addDefaults adds the routes of a host that are not paths.
func (i *ingress) addDefaults(host string) {
	if root := (ingressconfig.Condition{Type: ingressconfig.Exact, Value: "/"}); i.options.appRoot != "" && i.claim(hostPath{host: host, path: root}, "app-root for "+host+"/") {
		r := i.route(host, ingressconfig.Match{Path: root, Rank: 1}, nil)
		r.Redirect = &ingressconfig.Redirect{Status: http.StatusFound, Location: i.options.appRoot}
		i.add(r)
	}
	if i.spec.DefaultBackend != nil && i.claim(hostPath{host: host}, "the default backend for "+host+"/") {
		m := prefixMatch("/")
		m.Rank = 0
		r := i.route(host, m, i.spec.DefaultBackend)
		r.Rewrite.Path = nil
		i.add(r)
	}
}

// claim reports whether the Ingress is the first one with a path.
func (i *ingress) claim(p hostPath, what string) bool {
	p.onlyHTTP, p.port = i.options.onlyHTTP, i.class.HTTP
	first, taken := i.paths[p]
	if taken && p.host == "" && first.Namespace != i.GetNamespace() && len(i.spec.TLS) > 0 {
		return true // for the hosts of its certificates, which the older one does not get
	} else if taken {
		i.warn(i.object, "PathConflict", "Ignoring %s, because the %s already has it", what, first)
		return false
	}
	i.paths[p], i.claimed = i.source(), append(i.claimed, p)
	return true
}

// route returns a route with the options of the annotations. backend may be nil.
func (i *ingress) route(host string, m ingressconfig.Match, backend *networkingv1.IngressBackend) ingressconfig.Route {
	r := i.options.route
	r.Source, r.Created, r.Matches = i.source(), i.GetCreationTimestamp().Unix(), []ingressconfig.Match{m}
	r.Bindings = []ingressconfig.Binding{{Port: i.class.HTTP, Host: host}, {Port: i.class.HTTPS, Host: host}}
	i.class.restrict(&r)
	_, parent, _ := strings.Cut(host, ".")
	secured := i.secured[host] || i.secured["*."+parent] || i.options.passthrough
	r.RedirectToHTTPS = r.RedirectToHTTPS || i.options.sslRedirect && secured && !i.options.onlyHTTP
	if backend != nil && r.Redirect == nil {
		r.Backends = []ingressconfig.Backend{i.backendOf(&r, backend)}
	}
	return r
}

// backendOf also sets the fields of the route that Traefik has in annotations of the Service.
func (i *ingress) backendOf(r *ingressconfig.Route, from *networkingv1.IngressBackend) ingressconfig.Backend {
	b, err := ingressconfig.Backend{}, errors.New("only services are supported as backends")
	if s := from.Service; s != nil {
		b, err = i.backend(i.GetNamespace(), s.Name, s.Port.Name, s.Port.Number)
	}
	if err != nil {
		return i.failedBackend(err)
	}
	svc := cmp.Or(i.Objects.Service(i.GetNamespace(), from.Service.Name), &corev1.Service{}) // checkBackend notices that it is gone
	s := annotatedService(svc, i.object)
	b.Error = i.close(i.object, cmp.Or(i.checkBackend(b), i.checkTransport(i.object, s.ServersTransport)))
	if s.applyTo(r, b); s.Scheme != "" || i.isForTraefik || !i.isForNginx { // nginx does not guess
		b.Protocol = s.protocol(svc, b, i.isForTraefik)
	}
	b.Protocol = ptr.Deref(i.options.protocol, b.Protocol)
	return b
}

func (i *ingress) failedBackend(why error) ingressconfig.Backend {
	reason := "BackendNotFound"
	if errors.As(why, &notAllowedError{}) {
		reason = "BackendNotAllowed"
	}
	if !errors.Is(why, errLookingUp) {
		i.warn(i.object, reason, "Requests get status 503, because %v", why)
	}
	return ingressconfig.Backend{Weight: 1, Error: errorOf(http.StatusServiceUnavailable, why)}
}

package translate

import (
	"maps"
	"slices"
	"strings"

	"skiff/internal/ingressconfig"
)

// AllowedNamespacesAnnotation lists the other namespaces that may use the host names of an Ingress or a Gateway, or is *.
const AllowedNamespacesAnnotation = "skiff.io/allowed-namespaces"

// claim is an object's use of host names on the nodes' addresses.
type claim struct {
	// object has the age, and holder the namespace and the annotation. For a route, that is its Gateway.
	object, holder object
	hosts          []string
}

// assignHosts gives each host name to one namespace: the one that had it, or else that of the oldest object. Otherwise a tenant
// could add /login to another one's site. Age alone is not enough, because old objects can be edited.
func (t *translator) assignHosts() {
	claims := t.claims()
	slices.SortStableFunc(claims, func(a, b claim) int { return compareAge(a.object, b.object) })
	each := func(f func(c claim, namespace, host string)) {
		for _, c := range claims {
			for _, host := range c.hosts {
				if host != "" { // belongs to everyone
					f(c, c.holder.GetNamespace(), host)
				}
			}
		}
	}
	assign := func(namespace, host string) {
		if u := t.usageOf(namespace); t.out.Owners[host] == "" && u.hosts < maxHosts {
			t.out.Owners[host] = namespace
			u.hosts++
		}
	}
	each(func(c claim, namespace, host string) {
		key := ownedHost{namespace, host}
		if guests := c.holder.GetAnnotations()[AllowedNamespacesAnnotation]; guests != "" && !slices.Contains(t.guests[key], guests) {
			t.guests[key] = append(t.guests[key], guests)
		}
		if t.Previous.Owners[host] == namespace {
			assign(namespace, host)
		}
	})
	each(func(_ claim, namespace, host string) {
		if o := t.ownerOf(host); o.namespace == "" || t.admitsAny(o, namespace) {
			assign(namespace, host)
		}
	})
	for _, host := range slices.Sorted(maps.Keys(t.out.Owners)) {
		c := t.config(t.out.Owners[host])
		c.Owns = append(c.Owns, host)
	}
}

func (t *translator) claims() (claims []claim) {
	for _, ing := range t.out.Ingresses {
		claims = append(claims, claim{ingressObject(ing), ingressObject(ing), hostsOf(ing)})
	}
	for _, g := range t.out.Gateways {
		for _, l := range g.listeners {
			if !g.HasLoadBalancer && l.isUsable() {
				claims = append(claims, claim{g.object(), g.object(), []string{l.host}})
			}
		}
	}
	for _, r := range t.out.Routes {
		for _, p := range r.parents {
			for _, a := range p.attachments {
				if g := a.listener.gateway; !g.HasLoadBalancer && a.listener.isUsable() {
					claims = append(claims, claim{r.object, g.object(), a.hosts})
				}
			}
		}
	}
	return claims
}

// ownedHost is a host name or a wildcard of a namespace.
type ownedHost struct{ namespace, host string }

// ownerOf returns the owner of a host or else of the wildcard above it, whose requests and certificate it would get. The
// namespace is empty if there is neither.
func (t *translator) ownerOf(host string) ownedHost {
	if _, parent, ok := strings.Cut(host, "."); ok && t.out.Owners[host] == "" && t.out.Owners["*."+parent] != "" {
		host = "*." + parent
	}
	return ownedHost{t.out.Owners[host], host}
}

// admitsAny reports whether any of the namespaces is the owner or its guest.
func (t *translator) admitsAny(o ownedHost, namespaces ...string) bool {
	for _, guests := range t.guests[o] {
		for guest := range strings.SplitSeq(guests, ",") {
			if guest = strings.TrimSpace(guest); guest == "*" || slices.Contains(namespaces, guest) {
				return true
			}
		}
	}
	return slices.Contains(namespaces, o.namespace)
}

// mayUse reports whether any of the namespaces may use a host name. If not, it warns the object's owner.
func (t *translator) mayUse(o object, host string, namespaces ...string) bool {
	owner := t.ownerOf(host)
	if host == "" || t.admitsAny(owner, namespaces...) {
		return true
	}
	if owner.namespace == "" {
		t.warn(o, "LimitExceeded", "Ignoring the host %s, because the namespace has %d already", host, maxHosts)
	} else {
		t.warn(o, "HostConflict", "Ignoring the host %s, because the namespace %s has %s. An Ingress or Gateway there can share it with the annotation %s",
			host, owner.namespace, owner.host, AllowedNamespacesAnnotation)
	}
	return false
}

// claimStream reports whether an object is the first one that wants the connections to a binding.
func (t *translator) claimStream(o object, b ingressconfig.Binding) bool {
	if first, taken := t.streams[b]; taken && first != o.source() {
		t.warn(o, "HostConflict", "Ignoring the host %s, because the %s gets its connections", b.Host, first)
		return false
	}
	t.streams[b] = o.source()
	return true
}

package grant

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// Hold is how long a host name stays with a namespace that no longer uses it: long enough to uninstall and
	// install a chart, or to mend a release that has failed.
	Hold = time.Hour
	// MaxHosts limits the host names of a namespace.
	MaxHosts = 1000
)

// Claim is the use of a host name by an object. Hosts are names in lower case, wildcards such as *.example.com,
// or "" for all other names, which all namespaces share unless it is assigned.
type Claim struct {
	Namespace, Host string
	// Deep means that a wildcard stands for any number of labels, as in Gateway API, and not for one.
	Deep bool
	// Guests are the other namespaces that may use the host, or *.
	Guests []string
}

// Owner is the namespace that has a host.
type Owner struct {
	Namespace string
	Guests    []string
	// Until is when the host becomes free. It is zero while the namespace uses it.
	Until time.Time
}

// Admits reports whether any of the namespaces is the owner or its guest.
func (o Owner) Admits(namespaces ...string) bool {
	return slices.Contains(o.Guests, "*") || slices.ContainsFunc(namespaces, func(n string) bool {
		return n == o.Namespace || slices.Contains(o.Guests, n)
	})
}

// HostRequests is the input of AssignHosts.
type HostRequests struct {
	Now time.Time
	// Assigned has the namespaces to which an administrator of the cluster has given hosts.
	Assigned map[string]string
	// Previous is the last result, without namespaces that no longer exist.
	Previous map[string]Owner
	// Claims are sorted by the age of their objects, the oldest first.
	Claims []Claim
}

// Hosts has the owners of host names.
type Hosts struct {
	Owners map[string]Owner
	deep   map[string]bool
	// below has the owned hosts below each wildcard that is claimed, at any depth.
	below map[string][]string
	count map[string]int
}

// AssignHosts gives each host to one namespace: the one that it is assigned to, or else the one that had it, or else
// that of the oldest claim. Age alone is not enough, because old objects can be edited. A new host must not overlap one
// of another namespace, from below or from above, unless that shares it.
func AssignHosts(r HostRequests) *Hosts {
	h := &Hosts{Owners: map[string]Owner{}, deep: map[string]bool{}, below: map[string][]string{}, count: map[string]int{}}
	uses := mergeClaims(r.Claims)
	for u := range uses {
		if strings.HasPrefix(u.host, "*.") {
			h.below[u.host] = nil
		}
	}
	give := func(namespace, host string) {
		if u := uses[use{namespace, host}]; u != nil && h.count[namespace] < MaxHosts {
			h.give(host, Owner{Namespace: namespace, Guests: u.guests()}, u.deep)
			return
		}
		h.give(host, Owner{Namespace: namespace}, false)
	}
	for _, host := range slices.Sorted(maps.Keys(r.Assigned)) {
		give(r.Assigned[host], host)
	}
	for _, host := range slices.Sorted(maps.Keys(r.Previous)) {
		o := r.Previous[host]
		if latest := r.Now.Add(Hold).Truncate(time.Second); o.Until.IsZero() || o.Until.After(latest) { // the clock may have been set back
			o.Until = latest
		}
		switch {
		case host == "":
		case uses[use{o.Namespace, host}] != nil:
			give(o.Namespace, host)
		case o.Until.After(r.Now):
			h.give(host, o, false)
		}
	}
	tried := map[use]bool{}
	for _, c := range r.Claims {
		if u := (use{c.Namespace, c.Host}); c.Host != "" && !tried[u] {
			tried[u] = true
			if _, obstacle := h.obstacle(c.Host, uses[u].deep, c.Namespace); obstacle.Namespace == "" {
				give(c.Namespace, c.Host)
			}
		}
	}
	return h
}

type use struct{ namespace, host string }

// Limits for the guests of a host, and for the objects that name them.
const maxGuests, maxGuestLists = 256, 32

// usage is the sum of the claims of a use.
type usage struct {
	deep       bool
	guestLists [][]string
}

func mergeClaims(claims []Claim) map[use]*usage {
	uses := map[use]*usage{}
	for _, c := range claims {
		u := uses[use{c.Namespace, c.Host}]
		if u == nil {
			u = &usage{}
			uses[use{c.Namespace, c.Host}] = u
		}
		u.deep = u.deep || c.Deep
		// The routes of a Gateway all bring its list.
		isSame := func(list []string) bool { return &list[0] == &c.Guests[0] }
		if len(c.Guests) > 0 && len(u.guestLists) < maxGuestLists && !slices.ContainsFunc(u.guestLists, isSame) {
			u.guestLists = append(u.guestLists, c.Guests[:min(len(c.Guests), maxGuests)])
		}
	}
	return uses
}

func (u *usage) guests() []string {
	if len(u.guestLists) == 1 {
		return u.guestLists[0]
	}
	all := slices.Concat(u.guestLists...)
	slices.Sort(all)
	all = slices.Compact(all)
	return slices.Clone(all[:min(len(all), maxGuests)])
}

// give does nothing if the host is taken, or the namespace has too many.
func (h *Hosts) give(host string, o Owner, deep bool) {
	if _, taken := h.Owners[host]; taken || h.count[o.Namespace] == MaxHosts {
		return
	}
	h.Owners[host], h.deep[host] = o, deep
	h.count[o.Namespace]++
	for wildcard := range Wildcards(host) {
		if below, claimed := h.below[wildcard]; claimed {
			h.below[wildcard] = append(below, host)
		}
	}
}

// Wildcards yields those above a host, the nearest first, and whether their * has to stand for several labels.
func Wildcards(host string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		name, isWildcard := strings.CutPrefix(host, "*.")
		_, parent, ok := strings.Cut(name, ".")
		for deep := isWildcard; ok && yield("*."+parent, deep); deep = true {
			_, parent, ok = strings.Cut(parent, ".")
		}
	}
}

// Covering returns a host if it has an owner, or else the wildcard that gets its requests. The owner is zero if there is neither.
func (h *Hosts) Covering(host string) (string, Owner) {
	if o, ok := h.Owners[host]; ok {
		return host, o
	}
	for wildcard, deep := range Wildcards(host) {
		if o, ok := h.Owners[wildcard]; ok && (!deep || h.deep[wildcard]) {
			return wildcard, o
		}
	}
	return "", Owner{}
}

// obstacle returns a host of another namespace that keeps the namespaces from using one. The owner is zero if there is none.
func (h *Hosts) obstacle(host string, deep bool, namespaces ...string) (string, Owner) {
	covering, owner := h.Covering(host)
	if owner.Namespace != "" && !owner.Admits(namespaces...) {
		return covering, owner
	}
	if owner.Namespace != "" && covering == host {
		return "", Owner{}
	}
	for _, inner := range h.below[host] {
		direct := !strings.HasPrefix(inner, "*") && strings.Count(inner, ".") == strings.Count(host, ".")
		if o := h.Owners[inner]; (deep || direct) && !o.Admits(namespaces...) {
			return inner, o
		}
	}
	return "", Owner{}
}

// Check reports whether any of the namespaces may use a host that the last one has claimed. If not, it returns the host that is
// in the way and its owner, which is zero if the reason is MaxHosts.
func (h *Hosts) Check(host string, deep bool, namespaces ...string) (obstacle string, owner Owner, ok bool) {
	if obstacle, owner = h.obstacle(host, deep, namespaces...); owner.Namespace != "" {
		return obstacle, owner, false
	}
	if _, covering := h.Covering(host); host == "" || covering.Namespace != "" {
		return "", Owner{}, true
	}
	obstacle, owner = h.obstacle(host, deep, namespaces[len(namespaces)-1])
	return obstacle, owner, false
}

// NextRelease returns when the next host that is held becomes free, zero if none is held.
func (h *Hosts) NextRelease() (next time.Time) {
	for _, o := range h.Owners {
		if !o.Until.IsZero() && (next.IsZero() || o.Until.Before(next)) {
			next = o.Until
		}
	}
	return next
}

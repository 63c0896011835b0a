package ingressconfig

import (
	"iter"
	"time"

	"skiff/internal/kube/grant"
)

// Ownership has the host names that belong to a namespace. The next leader reads it, too.
type Ownership struct {
	// Namespace is empty in what older versions have written.
	Namespace string `json:"namespace,omitempty"`
	// Owns has the hosts that are in use. Holds has the others, and when they become free, in seconds since 1970.
	Owns   []string            `json:"owns,omitempty"`
	Holds  map[string]int64    `json:"holds,omitempty"`
	Guests map[string][]string `json:"guests,omitempty"`
}

// AddOwner records a host. All must have the same namespace.
func (o *Ownership) AddOwner(host string, owner grant.Owner) {
	if o.Namespace == "" {
		o.Namespace, o.Holds, o.Guests = owner.Namespace, map[string]int64{}, map[string][]string{}
	}
	if owner.Until.IsZero() {
		o.Owns = append(o.Owns, host)
	} else {
		o.Holds[host] = owner.Until.Unix()
	}
	if len(owner.Guests) > 0 {
		o.Guests[host] = owner.Guests
	}
}

// Owners yields what AddOwner has recorded.
func (o *Ownership) Owners() iter.Seq2[string, grant.Owner] {
	return func(yield func(string, grant.Owner) bool) {
		for _, host := range o.Owns {
			if !yield(host, grant.Owner{Namespace: o.Namespace, Guests: o.Guests[host]}) {
				return
			}
		}
		for host, until := range o.Holds {
			if !yield(host, grant.Owner{Namespace: o.Namespace, Guests: o.Guests[host], Until: time.Unix(until, 0)}) {
				return
			}
		}
	}
}

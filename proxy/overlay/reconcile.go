package overlay

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// Kernel gives access to the kernel's tables.
type Kernel interface {
	// Read returns the overlay's state, and the box's other networks.
	Read() (State, Underlay, error)
	// Add creates an item. It fails if something else already exists in its place.
	Add(Item) error
	// Change changes an item's properties in place.
	Change(Item) error
	// Remove removes an item. It is not an error if the item does not exist.
	Remove(Item) error
	// EnableForwarding makes the box a router for the family of an address.
	EnableForwarding(family netip.Addr) error
}

// reconcile changes the kernel's tables from have to want. It removes items last, so that the
// others are never without a route. It continues after errors.
func reconcile(k Kernel, have, want State) error {
	var errs []error
	try := func(what string, do func(Item) error, i Item) {
		if err := do(i); err != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w", what, i, err))
		}
	}
	if old, remake := recreated(have, want); remake {
		try("remove", k.Remove, old)
		if len(errs) > 0 {
			return errors.Join(errs...) // everything else would fail as well
		}
		have = have.without(func(i Item) bool { r, ok := i.(Route); return !ok || r.Dev == old.Name })
	}
	if macChanged(have, want) {
		have = have.without(func(i Item) bool { return i.Key().Kind == KindNeighbour })
	}
	for _, i := range sorted(want, func(i Item) bool { return have[i.Key()] != i }) {
		if _, there := have[i.Key()]; there {
			try("change", k.Change, i)
		} else {
			try("add", k.Add, i)
		}
		if i.Key().Kind == KindLink && len(errs) > 0 {
			return errors.Join(errs...)
		}
	}
	linkGoes := want[Link{}.Key()] == nil && have[Link{}.Key()] != nil
	unwanted := sorted(have, func(i Item) bool { return want[i.Key()] == nil && !(linkGoes && goesWithLink(i)) })
	for _, i := range slices.Backward(unwanted) {
		try("remove", k.Remove, i)
	}
	return errors.Join(errs...)
}

// sorted returns the items for which pick returns true, in the order in which they can be added.
func sorted(s State, pick func(Item) bool) (items []Item) {
	for _, i := range s {
		if pick(i) {
			items = append(items, i)
		}
	}
	slices.SortFunc(items, func(a, b Item) int { return a.Key().compare(b.Key()) })
	return items
}

// goesWithLink reports whether the kernel removes an item together with the overlay's link. Routes
// are always removed explicitly, because they may use another link.
func goesWithLink(i Item) bool {
	kind := i.Key().Kind
	return kind != KindLink && kind != KindRoute
}

// recreated returns the existing link, and true if it must be removed and created again.
func recreated(have, want State) (Link, bool) {
	old, ok := have[Link{}.Key()].(Link)
	wanted, ok2 := want[Link{}.Key()].(Link)
	return old, ok && ok2 && (old.Type != wanted.Type || old.Fixed != wanted.Fixed)
}

// macChanged reports whether the link's MAC changes. The kernel then removes all neighbours of the
// link, even permanent ones.
func macChanged(have, want State) bool {
	old, ok := have[Link{}.Key()].(Link)
	wanted, ok2 := want[Link{}.Key()].(Link)
	return ok && ok2 && old.MAC != wanted.MAC
}

// without returns the state without the items for which gone returns true.
func (s State) without(gone func(Item) bool) State {
	left := State{}
	for key, i := range s {
		if !gone(i) {
			left[key] = i
		}
	}
	return left
}

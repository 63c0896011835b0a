package node

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"

	"skiff/internal/chans"
	"skiff/internal/host/hostnet"
)

// Addresses holds a node's addresses. Unless the user configured them, they follow the box's
// addresses while the process runs. It is safe for concurrent use.
type Addresses struct {
	// fixed reports whether the user configured the addresses.
	fixed    bool
	selector hostnet.Selector

	mu          sync.Mutex
	ips         []netip.Addr
	subscribers []chan struct{}
}

// FindAddresses returns the configured addresses, that of the cluster's primary family first. If there
// are none, it returns those that the selector finds, and falls back to loopback.
func FindAddresses(named []netip.Addr, selector hostnet.Selector) (*Addresses, error) {
	a := &Addresses{fixed: len(named) > 0, ips: named, selector: selector}
	if len(named) == 2 && len(selector.Ranges) > 0 && named[0].Is4() != selector.Ranges[0].Addr().Is4() {
		a.ips = []netip.Addr{named[1], named[0]}
	}
	if a.fixed {
		return a, nil
	}
	var err error
	a.ips, err = selector.FindOrLoopback()
	return a, err
}

// Get returns at least one address; the first is the primary one.
func (a *Addresses) Get() []netip.Addr {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ips
}

// Subscribe returns a channel that receives a value when the addresses change or Notify is called.
func (a *Addresses) Subscribe() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := make(chan struct{}, 1)
	a.subscribers = append(a.subscribers, c)
	return c
}

// Notify wakes the subscribers even though the addresses have not changed.
func (a *Addresses) Notify() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.subscribers {
		chans.Notify(c)
	}
}

// Run watches the box's addresses until ctx is done, and calls changed with new ones. After changed
// returns, everything that refers to this node should use them.
func (a *Addresses) Run(ctx context.Context, changed func([]netip.Addr) error) error {
	if a.fixed {
		return nil
	}
	return a.selector.Watch(ctx, func(ips []netip.Addr) {
		before := a.Get()
		if slices.Equal(before, ips) {
			return
		}
		a.mu.Lock()
		a.ips = ips
		a.mu.Unlock()
		a.Notify()
		slog.Info("this box's addresses changed, updating the node", "from", before, "to", ips)
		if err := changed(ips); err != nil {
			slog.Error("cannot apply the new address everywhere, restart skiff", "err", err)
		}
	})
}

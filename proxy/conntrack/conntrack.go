// Package conntrack removes stale entries of UDP services from the kernel's connection tracking
// table. UDP has no end of a connection, so the entry of a client that keeps sending never expires,
// and the client would be forwarded to a removed endpoint forever. TCP connections end by
// themselves.
package conntrack

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"skiff/internal/chans"
	"skiff/internal/host/conntrack"
	"skiff/proxy/service"
)

// Config configures a Cleaner.
type Config struct {
	// ServiceCIDRs are the service ranges. All addresses in them belong to services.
	ServiceCIDRs []netip.Prefix
	// LocalDNS are addresses in these ranges on which this node serves DNS itself.
	LocalDNS []netip.Addr
	// Report is called with the result of each cleanup.
	Report func(removed Removed, took time.Duration, err error)
}

// Removed is the number of removed entries per IP family that was searched. The key is true for
// IPv6.
type Removed map[bool]int

// Cleaner removes stale entries. Run does this in the background, because searching a large table
// can take long, and updates of the rules must not wait for it.
type Cleaner struct {
	cfg   Config
	table conntrack.Table
	wake  chan struct{}

	mu sync.Mutex
	// next is what Run will search for next, and now what it is searching for.
	next, now *stale
}

// New returns a Cleaner for the current network namespace. The caller must close it.
func New(cfg Config) (*Cleaner, error) {
	c := &Cleaner{cfg: cfg, wake: make(chan struct{}, 1), next: newStale(), now: newStale()}
	return c, c.table.Open()
}

// Close closes the connections to the kernel. Run must have returned.
func (c *Cleaner) Close() { c.table.Close() }

// SetServiceCIDRs changes the service ranges.
func (c *Cleaner) SetServiceCIDRs(ranges []netip.Prefix) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cfg.ServiceCIDRs = ranges
}

// BeforeApply must be called before changes are applied. It ensures that the first clients of new
// endpoints are not mistaken for clients of removed ones.
func (c *Cleaner) BeforeApply(changes []service.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range changes {
		if change.Frontend.Protocol == service.UDP && change.New != nil {
			c.now.exempt(change.Frontend, change.New)
			c.next.exempt(change.Frontend, change.New)
		}
	}
}

// AfterApply makes Run remove the entries that the changes have made stale: those of clients of a
// removed endpoint or service, and of clients that sent packets before the service existed.
func (c *Cleaner) AfterApply(changes []service.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range changes {
		if change.Frontend.Protocol == service.UDP {
			c.next.add(change)
		}
	}
	c.wakeRun()
}

// AfterReset makes Run remove all entries that do not match the rules, no matter when they became
// stale. This includes entries of services that were removed while no proxy was running, if their
// addresses are in the service ranges.
func (c *Cleaner) AfterReset(rules service.Rules) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for f, b := range rules {
		if f.Protocol == service.UDP {
			c.next.frontends[f] = servingOf(b)
		}
	}
	c.next.ranges, c.next.except = c.cfg.ServiceCIDRs, c.cfg.LocalDNS
	c.wakeRun()
}

// wakeRun wakes Run if there is anything to search for.
func (c *Cleaner) wakeRun() {
	if c.next.empty() {
		return
	}
	chans.Notify(c.wake)
}

// Run removes stale entries until ctx is done.
func (c *Cleaner) Run(ctx context.Context) {
	for {
		select {
		case <-c.wake:
			begin := time.Now()
			removed, err := c.clean()
			c.cfg.Report(removed, time.Since(begin), err)
		case <-ctx.Done():
			return
		}
	}
}

// clean removes all entries that were stale when it was called.
func (c *Cleaner) clean() (Removed, error) {
	c.mu.Lock()
	c.now, c.next = c.next, newStale()
	families, ports, nodePorts := c.now.families(), c.now.ports(), c.now.nodePorts()
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		c.now = newStale()
		c.mu.Unlock()
	}()

	if nodePorts {
		own, err := c.table.OwnAddresses()
		if err != nil {
			return nil, fmt.Errorf("list this node's addresses: %w", err)
		}
		c.mu.Lock()
		c.now.own = own
		c.mu.Unlock()
	}
	removed := Removed{}
	for _, family := range families {
		for _, port := range ports {
			n, err := c.table.Remove(family, conntrack.Filter{Port: port}, c.isStale)
			removed[family == conntrack.V6] += n
			if err != nil {
				return removed, fmt.Errorf("remove conntrack entries of removed endpoints: %w", err)
			}
		}
	}
	return removed, nil
}

// isStale reports whether an entry is stale according to the latest rules.
func (c *Cleaner) isStale(e *conntrack.Entry) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now.match(e)
}

package host

import (
	"net/netip"
	"regexp"

	"github.com/vishvananda/netlink"
)

// Unplug disconnects the host from its network: all packets are lost, but the host's links stay up.
// Its links and addresses do not change.
func (h *Host) Unplug() {
	h.t.Helper()
	h.setPort(netlink.LinkSetDown)
}

// Plug reconnects the host.
func (h *Host) Plug() {
	h.t.Helper()
	h.setPort(netlink.LinkSetUp)
}

func (h *Host) setPort(set func(netlink.Link) error) {
	h.t.Helper()
	err := h.network.place.inside(func() error {
		port, err := netlink.LinkByName(h.place.name)
		if err != nil {
			return err
		}
		return set(port)
	})
	if err != nil {
		h.t.Fatalf("the cable of %s: %v", h.Name, err)
	}
}

// Renumber replaces the host's addresses with others of its network, as after an expired DHCP lease.
func (h *Host) Renumber() {
	h.t.Helper()
	h.renumber(h.network.next().Addr())
}

// SwapAddresses gives two hosts of a network each other's addresses, as after the DHCP server has lost its leases.
func (h *Host) SwapAddresses(other *Host) {
	h.t.Helper()
	own, its := h.Addr, other.Addr
	h.Renumber()
	other.renumber(own)
	h.renumber(its)
}

func (h *Host) renumber(addr netip.Addr) {
	h.t.Helper()
	old := h.network.addresses(h.Addr)
	err := h.place.inside(func() error {
		for _, a := range old {
			if err := removeAddress(uplink, a); err != nil {
				return err
			}
		}
		return h.network.configure(addr, h.way())
	})
	if err != nil {
		h.t.Fatalf("renumber %s: %v", h.Name, err)
	}
	h.Addr = addr
	// State that skiff leaves behind is found by comparison with the initial state, so use the new
	// addresses there.
	for family, now := range h.Addrs() {
		said := regexp.MustCompile(`\b` + regexp.QuoteMeta(old[family].Addr().String()) + `\b`)
		for i, line := range h.empty {
			h.empty[i] = said.ReplaceAllString(line, now.String())
		}
	}
}

// way returns the gateway of the default route.
func (h *Host) way() netip.Addr {
	if h.gateway.IsValid() || h.network == nil {
		return h.gateway
	}
	return h.network.router
}

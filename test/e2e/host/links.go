package host

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
)

// NewSecondNetwork is like NewNetworkOf with other addresses: 198.51.100.0/24 and 2001:db8:2::/64.
func NewSecondNetwork(t testing.TB, f Families) *Network {
	t.Helper()
	return newNetwork(t, choose(f, netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("2001:db8:2::/64"))...)
}

// AddCard connects the host to a second network with the link eth1, and returns its addresses there.
func (h *Host) AddCard(n *Network) (addrs []netip.Addr) {
	h.t.Helper()
	h.change(func() {
		if err := n.connect(h.place, "eth1"); err != nil {
			h.t.Fatalf("add a card to %s: %v", h.Name, err)
		}
		commands := []string{"echo 0 >/proc/sys/net/ipv6/conf/eth1/accept_dad", "ip link set eth1 up"}
		for _, p := range n.addresses(n.next().Addr()) {
			commands, addrs = append(commands, "ip address add "+p.String()+" dev eth1"), append(addrs, p.Addr())
		}
		h.must("sh", []string{"-ec", strings.Join(commands, "\n")})
	})
	return addrs
}

// Configure runs shell commands that change the host's network, as its administrator or another program
// would. They must succeed. What they create does not count as left behind.
func (h *Host) Configure(commands ...string) {
	h.t.Helper()
	h.change(func() { h.must("sh", []string{"-ec", strings.Join(commands, "\n")}) })
}

func (h *Host) change(do func()) {
	h.t.Helper()
	before := h.State()
	do()
	h.empty = append(h.empty, h.State().Minus(before)...)
}

// Tunnel connects two hosts like a VPN, with point-to-point links that have no MAC. They are down and
// have no addresses. They are removed when the result is called, or at the end of the test.
func Tunnel(t testing.TB, link string, a, b *Host) (remove func()) {
	t.Helper()
	var ends [2]*os.File
	for i, h := range []*Host{a, b} {
		tun := &netlink.Tuntap{Name: link, Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true}
		if err := h.Inside(func() error { return netlink.LinkAdd(tun) }); err != nil {
			t.Fatalf("create %s on %s: %v", link, h.Name, err)
		}
		ends[i] = tun.Fds[0]
		t.Cleanup(func() { ends[i].Close() })
	}
	var copying sync.WaitGroup
	for i, from := range ends {
		copying.Go(func() {
			for packet := make([]byte, 1<<16); ; {
				n, err := from.Read(packet)
				if err != nil {
					return
				}
				_, _ = ends[1-i].Write(packet[:n]) // lost while the link is down
			}
		})
	}
	remove = sync.OnceFunc(func() {
		for i, h := range []*Host{a, b} {
			// Closing is not enough: the device lives on while a child that another test has just forked holds a copy.
			err := h.Inside(func() error { return netlink.LinkDel(&netlink.Tuntap{Name: link}) })
			if err := errors.Join(err, ends[i].Close()); err != nil {
				t.Errorf("remove %s from %s: %v", link, h.Name, err)
			}
		}
		copying.Wait()
	})
	t.Cleanup(remove)
	return remove
}

package host

import (
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// Network is a bridge in a separate namespace that hosts are attached to. It is isolated, or
// connected to another network through a router.
type Network struct {
	place *place
	// prefixes contain the addresses of the hosts, one for each family.
	prefixes []netip.Prefix
	// last is the address that was assigned last.
	last netip.Addr
	// router is the default gateway; invalid if there is none.
	router netip.Addr
}

const bridge = "lan"

// NewNetwork creates a network of IPv4, and removes it at the end of the test. The test must create the
// hosts in the network sequentially.
func NewNetwork(t testing.TB) *Network {
	t.Helper()
	return NewNetworkOf(t, IPv4)
}

// NewNetworkOf is like NewNetwork for other families. Its hosts are in 192.0.2.0/24 and 2001:db8::/64
// (RFC 3849).
func NewNetworkOf(t testing.TB, f Families) *Network {
	t.Helper()
	return newNetwork(t, choose(f, alone.Masked(), netip.MustParsePrefix("2001:db8::/64"))...)
}

func newNetwork(t testing.TB, prefixes ...netip.Prefix) *Network {
	t.Helper()
	n := &Network{place: newPlace(t), prefixes: prefixes, last: prefixes[0].Addr()}
	t.Cleanup(func() {
		if err := n.place.remove(); err != nil {
			t.Errorf("remove network: %v", err)
		}
	})
	err := n.place.inside(func() error {
		if err := netlink.LinkAdd(&netlink.Bridge{Name: bridge}); err != nil {
			return fmt.Errorf("make bridge: %w", err)
		}
		return linkUp(bridge)
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// next returns an unused address of the primary family.
func (n *Network) next() netip.Prefix {
	n.last = n.last.Next()
	return netip.PrefixFrom(n.last, n.prefixes[0].Bits())
}

// attach connects a host to the network with a veth pair, and sets its addresses. If the gateway is
// valid, it gets default routes.
func (n *Network) attach(p *place, addr, gateway netip.Addr) error {
	if err := n.connect(p, uplink); err != nil {
		return fmt.Errorf("join %s to the network: %w", p.name, err)
	}
	return p.inside(func() error { return n.configure(addr, gateway) })
}

// configure gives the uplink the addresses and default routes of all families. It must be called in the
// host's namespace.
func (n *Network) configure(addr, gateway netip.Addr) error {
	for i, a := range n.addresses(addr) {
		via := gateway
		if via.IsValid() {
			via = n.addresses(gateway)[i].Addr()
		}
		if a.Addr().Is6() { // the search for duplicates would delay the first packets by seconds
			if err := hostnet.SetSysctl("net/ipv6/conf/"+uplink+"/accept_dad", "0"); err != nil {
				return err
			}
		}
		if err := addressUplink(a, via); err != nil {
			return err
		}
	}
	return nil
}

// connect creates the veth pair. The network's end is named like the host's namespace. If the host
// was connected before, the new link gets the same MAC address.
func (n *Network) connect(p *place, link string) error {
	host, err := netns.GetFromName(p.name)
	if err != nil {
		return fmt.Errorf("open its namespace: %w", err)
	}
	defer host.Close()
	return n.place.inside(func() error {
		if old, err := netlink.LinkByName(p.name); err == nil {
			// The kernel removes it as well, some time after the host's former namespace.
			if err := netlink.LinkDel(old); err != nil && !errors.Is(err, unix.ENODEV) {
				return fmt.Errorf("remove its former link: %w", err)
			}
		}
		lan, err := netlink.LinkByName(bridge)
		if err != nil {
			return err
		}
		err = netlink.LinkAdd(&netlink.Veth{
			Name: p.name, MasterIndex: lan.Attrs().Index,
			PeerName: link, PeerNamespace: netlink.NsFd(int(host)), PeerHardwareAddr: hardwareAddr(p.name),
		})
		if err != nil {
			return err
		}
		return linkUp(p.name)
	})
}

// hardwareAddr returns a locally administered MAC address that is derived from a name.
func hardwareAddr(name string) net.HardwareAddr {
	sum := fnv.New32a()
	sum.Write([]byte(name))
	return sum.Sum([]byte{0x02, 0})
}

package node

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"skiff/internal/host/netnstest"
	"skiff/runtime/instance"
)

// TestTakePodNetwork checks that bridges of other data directories are removed. With two bridges
// with the same addresses, the kernel would use the first one.
func TestTakePodNetwork(t *testing.T) {
	netnstest.Enter(t)
	dir, other := t.TempDir(), instance.Of(t.TempDir())
	bridge := func(name, gateway string) *netlink.Bridge {
		t.Helper()
		b := &netlink.Bridge{Name: name}
		address, err := netlink.ParseAddr(gateway)
		if err == nil {
			err = errors.Join(netlink.LinkAdd(b), netlink.AddrAdd(b, address))
		}
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	there := func(name string) bool {
		_, err := netlink.LinkByName(name)
		return err == nil
	}
	cluster := []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}
	own := instance.Of(dir).Bridge()
	bridge(own, "10.42.0.1/24")
	bridge("skiff-00000001", "10.52.0.1/24")
	left := bridge(other.Bridge(), "10.42.0.1/24")
	pod := &netlink.Veth{Name: "skv0", MasterIndex: left.Index, PeerName: "peer"}
	if err := netlink.LinkAdd(pod); err != nil {
		t.Fatal(err)
	}
	var pods *OtherPodsError
	if err := ClaimPodCIDRs(dir, cluster); !errors.As(err, &pods) || pods.Link != other.Bridge() || !there("skv0") {
		t.Errorf("while a pod runs: %v", err)
	}
	if err := netlink.LinkDel(pod); err != nil {
		t.Fatal(err)
	}
	if err := ClaimPodCIDRs(dir, cluster); err != nil {
		t.Fatal(err)
	}
	if there(other.Bridge()) || !there(own) || !there("skiff-00000001") {
		t.Errorf("existing bridges: the other one's %v, own %v, one with other addresses %v", there(other.Bridge()), there(own), there("skiff-00000001"))
	}
}

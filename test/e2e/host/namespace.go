package host

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// alone is the address of a host without a Network, from the reserved range TEST-NET-1 (RFC 5737).
var alone = netip.MustParsePrefix("192.0.2.1/24")

func (p *place) namespacePath() string { return filepath.Join("/run/netns", p.name) }

// onThread runs f on a thread that no other goroutine uses, so that f can change its network
// namespace. Afterwards it restores the namespace. If that fails, the thread stays locked, and
// exits with its goroutine.
func onThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		before, err := netns.Get()
		if err != nil {
			done <- fmt.Errorf("open this thread's network namespace: %w", err)
			return
		}
		defer before.Close()
		err = f()
		if back := netns.Set(before); back == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// inside runs f on a thread in the namespace. Goroutines that f starts run outside of it.
func (p *place) inside(f func() error) error {
	return onThread(func() error {
		ns, err := netns.GetFromName(p.name)
		if err != nil {
			return fmt.Errorf("open namespace %s: %w", p.name, err)
		}
		defer ns.Close()
		if err := netns.Set(ns); err != nil {
			return fmt.Errorf("enter namespace %s: %w", p.name, err)
		}
		return f()
	})
}

// shareNamespaces makes the directory of named namespaces a mount, like the first `ip netns add` on
// a machine. If namespaces existed before that mount, they could not be removed any more.
var shareNamespaces = sync.OnceValue(func() error {
	const dir = "/run/netns"
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	share := func() error { return unix.Mount("", dir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	err := share()
	if errors.Is(err, unix.EINVAL) { // not a mount yet
		if err = unix.Mount(dir, dir, "none", unix.MS_BIND|unix.MS_REC, ""); err == nil {
			err = share()
		}
	}
	return os.NewSyscallError("mount "+dir, err)
})

// makeNamespace creates the namespace, and sets its loopback interface up.
func (p *place) makeNamespace() error {
	if err := shareNamespaces(); err != nil {
		return err
	}
	return onThread(func() error {
		ns, err := netns.NewNamed(p.name)
		if err != nil {
			return fmt.Errorf("make namespace %s: %w", p.name, err)
		}
		defer ns.Close()
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return fmt.Errorf("loopback of namespace %s: %w", p.name, err)
		}
		return netlink.LinkSetUp(lo)
	})
}

func (p *place) deleteNamespace() error {
	err := netns.DeleteNamed(p.name)
	if errors.Is(err, unix.EINVAL) { // not mounted, because its creation was interrupted
		err = os.Remove(p.namespacePath())
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// uplink is the name of a host's external link.
const uplink = "eth0"

// linkToNowhere adds a link to the namespace that is up, but has no peer.
func (p *place) linkToNowhere() error {
	return p.inside(func() error {
		err := netlink.LinkAdd(&netlink.Veth{Name: uplink, PeerName: "nowhere"})
		if err != nil {
			return fmt.Errorf("make link %s: %w", uplink, err)
		}
		return errors.Join(linkUp("nowhere"), addressUplink(alone, netip.Addr{}))
	})
}

// addressUplink sets the address of the uplink, and the default route to the gateway if that is
// valid. It must be called in the namespace, like the following functions.
func addressUplink(addr netip.Prefix, gateway netip.Addr) error {
	if err := addAddress(uplink, addr); err != nil || !gateway.IsValid() {
		return err
	}
	if err := netlink.RouteReplace(&netlink.Route{Gw: gateway.AsSlice()}); err != nil {
		return fmt.Errorf("add a default route by way of %s: %w", gateway, err)
	}
	return nil
}

// addAddress adds an address to a link, and sets the link up.
func addAddress(name string, addr netip.Prefix) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find link %s: %w", name, err)
	}
	if err := netlink.AddrAdd(link, linkAddress(addr)); err != nil {
		return fmt.Errorf("give %s to %s: %w", addr, name, err)
	}
	return linkUp(name)
}

func removeAddress(name string, addr netip.Prefix) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find link %s: %w", name, err)
	}
	if err := netlink.AddrDel(link, linkAddress(addr)); err != nil {
		return fmt.Errorf("take %s from %s: %w", addr, name, err)
	}
	return nil
}

func linkAddress(p netip.Prefix) *netlink.Addr {
	addr := &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}}
	if p.Addr().Is6() {
		addr.Flags = unix.IFA_F_NODAD
	}
	return addr
}

func linkUp(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find link %s: %w", name, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("set link %s up: %w", name, err)
	}
	return nil
}

// processes returns the processes in the namespace, without the test's own. That enters the
// namespace temporarily, and would be listed if it did so on its first thread.
func (p *place) processes() ([]int, error) {
	var own, its unix.Stat_t
	if err := unix.Stat(p.namespacePath(), &own); err != nil {
		return nil, nil // without a namespace, there are no processes
	}
	procs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, proc := range procs {
		pid, err := strconv.Atoi(filepath.Base(proc))
		if err == nil && pid != os.Getpid() && unix.Stat(filepath.Join(proc, "ns/net"), &its) == nil && its.Ino == own.Ino && its.Dev == own.Dev {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

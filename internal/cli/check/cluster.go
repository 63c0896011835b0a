package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
	"skiff/proxy/overlay"
	"skiff/runtime/instance"
)

// server verifies the server that an agent will join.
func (b Box) server(ctx context.Context) Result {
	off, err := b.Server(ctx)
	switch {
	case err != nil && b.Joined:
		return warn(err.Error(), "correct --server if it is wrong; this node has joined, so it starts anyway")
	case err != nil:
		return fail(err.Error(), "start the server, open its port to this box, or correct --server and --token")
	case off != "":
		return warn("answers; this box's clock is "+off, "set the clock, or run an NTP client")
	}
	return ok("answers")
}

// carrier is an overlay network's link and UDP port.
type carrier struct {
	link netlink.Link
	port uint16
}

// carrierOf returns false if the mode needs no link.
func carrierOf(mode overlay.Mode) (carrier, bool) {
	switch mode {
	case overlay.VXLAN:
		return carrier{&netlink.Vxlan{VxlanId: 1, Port: overlay.Port}, overlay.Port}, true
	case overlay.WireGuard:
		return carrier{&netlink.Wireguard{}, overlay.WireGuardPort}, true
	}
	return carrier{}, false
}

const outOfReach = "pods on other nodes will be unreachable: "

// overlay checks whether pods on other nodes will be reachable. Pods start without it.
func (b Box) overlay(ctx context.Context) Result {
	c, needs := carrierOf(b.Overlay)
	if !needs {
		return ok("%s needs no kernel module", b.Overlay)
	}
	if os.Geteuid() != 0 {
		return warn("unknown", "run skiff check as root")
	}
	missing, err := missingLinks(c.link)
	switch {
	case err != nil:
		return warn(err.Error(), "boot a kernel with network namespaces")
	case len(missing) > 0 && b.Overlay == overlay.WireGuard:
		return fail("no wireguard", "load the kernel module (modprobe wireguard), or choose another --overlay")
	case len(missing) > 0:
		return warn("no "+missing[0], outOfReach+"load the kernel module (modprobe "+missing[0]+"), or choose another --overlay on the server")
	}
	if err := listenUDP(ctx, c.port); errors.Is(err, unix.EADDRINUSE) && !b.linkHas(c.port) {
		return warn(fmt.Sprintf("%d/udp is in use%s", c.port, usedBy(udp, c.port)), outOfReach+howToFree("stop the process that listens there (ss -ulnp)"))
	}
	return ok("%s, %d/udp", b.Overlay, c.port)
}

func listenUDP(ctx context.Context, port uint16) error {
	l, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp4", fmt.Sprintf(":%d", port))
	if err != nil {
		return err
	}
	return l.Close()
}

// linkHas reports whether a UDP port is used by this data directory's own link, or by
// another vxlan link: the kernel lets vxlan links share a port.
func (b Box) linkHas(port uint16) bool {
	links, err := hostnet.Dump(netlink.LinkList)
	if err != nil {
		return false
	}
	for _, l := range links {
		vxlan, is := l.(*netlink.Vxlan)
		if l.Attrs().Name == instance.Of(b.DataDir).Overlay() || is && vxlan.Port == int(port) {
			return true
		}
	}
	return false
}

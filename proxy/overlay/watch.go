package overlay

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"syscall"
	"unsafe"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// event is a change in the kernel's tables.
type event struct {
	// link is set if a link of the box has changed. neighbour is set to the index of the link that
	// has lost a neighbour. If neither is set, something else has changed that is always relevant.
	link      *Uplink
	gone      bool
	neighbour int
}

// concerns reports whether the tables must be read again. Links of pods are created and deleted all
// the time, but they are ignored, because they have no addresses on the host.
func (e event) concerns(u Underlay) bool {
	if e.neighbour != 0 {
		return e.neighbour == u.Overlay
	}
	if e.link == nil {
		return true
	}
	known, ok := u.byIndex(e.link.Index)
	return ok && (e.gone || known.MTU != e.link.MTU || known.Up != e.link.Up)
}

// watchKernel returns a channel with changes of links, addresses and the default routes of VPNs, and removals of the overlay's
// routes, neighbours and FDB entries, until ctx is done.
func watchKernel(ctx context.Context, link string) (<-chan event, error) {
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE | unix.RTMGRP_NEIGH
	socket, err := hostnet.SubscribeChanges(ctx, groups, ignore(unix.RTM_NEWNEIGH))
	if err != nil {
		return nil, fmt.Errorf("watch links, addresses, routes and neighbours: %w", err)
	}
	events := make(chan event)
	go func() {
		for ctx.Err() == nil {
			for _, e := range receive(socket, link) {
				select {
				case events <- e:
				case <-ctx.Done():
				}
			}
		}
	}()
	return events, nil
}

// ignore returns a socket filter that drops messages of one type. Messages about new neighbours
// would wake this process whenever the box resolves an address.
func ignore(messageType uint16) []unix.SockFilter {
	// The filter reads numbers in network byte order, but messages use the machine's byte order.
	asRead := binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, messageType))
	return []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, K: uint32(unsafe.Offsetof(unix.NlMsghdr{}.Type))},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(asRead), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32},
	}
}

// receive waits for messages. If messages were lost, for example in a burst of changes, it returns
// the zero event, so that the tables are read again.
func receive(socket *hostnet.Changes, link string) (events []event) {
	messages, err := socket.Receive()
	if err != nil {
		return []event{{}}
	}
	for _, m := range messages {
		if e, ok := eventOf(m, link); ok {
			events = append(events, e)
		}
	}
	return events
}

func eventOf(m syscall.NetlinkMessage, link string) (event, bool) {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		header := unix.NlMsghdr(m.Header)
		l, err := netlink.LinkDeserialize(&header, m.Data)
		if err != nil || l.Attrs().Name == link {
			return event{}, true
		}
		a := l.Attrs()
		return event{
			link: &Uplink{Index: a.Index, Name: a.Name, MTU: a.MTU, Up: a.Flags&net.FlagUp != 0},
			gone: m.Header.Type == unix.RTM_DELLINK,
		}, true
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		// Ignore link-local addresses: each link has one for IPv6, even those of pods.
		return event{}, len(m.Data) < unix.SizeofIfAddrmsg || m.Data[3] != unix.RT_SCOPE_LINK
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		if len(m.Data) < unix.SizeofRtMsg {
			break
		}
		route := nl.DeserializeRtMsg(m.Data)
		lost := m.Header.Type == unix.RTM_DELROUTE && route.Protocol == byte(hostnet.OverlayRoutes)
		return event{}, lost || route.Table != unix.RT_TABLE_MAIN && route.Dst_len < hostnet.MinNetworkBits
	case unix.RTM_DELNEIGH:
		n, err := netlink.NeighDeserialize(m.Data)
		if err != nil {
			return event{}, true
		}
		return event{neighbour: n.LinkIndex}, true
	}
	return event{}, false
}

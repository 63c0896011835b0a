// Package conntrack removes UDP flows from the kernel's conntrack table. The kernel decides only for the
// first packet of a flow where it goes. After a change of the rules, a client that keeps sending would
// never reach the new destination.
package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"github.com/mdlayher/netlink"
	routes "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// Family is an IP version, as numbered by the kernel.
type Family uint8

const (
	V4 Family = unix.AF_INET
	V6 Family = unix.AF_INET6
)

// FamilyOf returns the family of an address.
func FamilyOf(a netip.Addr) Family {
	if a.Is4() {
		return V4
	}
	return V6
}

// Messages and attributes from linux/netfilter/nfnetlink_conntrack.h.
const (
	msgGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	msgDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	attrOriginal = 1 // a tuple: the packets from the client
	attrReply    = 2 // a tuple: the replies to the client
	attrID       = 12
	attrZone     = 18
	attrFilter   = 25

	tupleIP    = 1
	tupleProto = 2

	ipv4Source, ipv4Destination = 1, 2
	ipv6Source, ipv6Destination = 3, 4

	protoNumber, protoSource, protoDestination = 1, 2, 3

	filterOriginal, filterReply = 1, 2
	// Flags for what an entry must have in common with the tuple in a dump request.
	sameSource, sameProtocol, samePort = 1 << 0, 1 << 3, 1 << 5
)

// headerSize is the size of the netfilter header before the attributes: the family, a version, and
// two bytes that are not used here.
const headerSize = 4

// Filter selects entries in the kernel. The zero value selects all UDP entries. Kernels before 5.8
// ignore it.
type Filter struct {
	// Port is the port that the client sent packets to, 0 for all.
	Port uint16
	// Endpoint is the source address of the replies, invalid for all.
	Endpoint netip.Addr
}

// Entry is a tracked connection.
type Entry struct {
	// Destination is the address that the client sent packets to. ReplySource is the source of the
	// replies: the endpoint, or Destination if the packets were not forwarded.
	Destination, ReplySource netip.AddrPort
	protocol                 uint8
	// original, id and zone are the attributes that identify the entry in the kernel.
	original, id, zone []byte
}

// Table is the kernel's conntrack table. It can have 100,000 entries on a box with little memory,
// so the kernel filters them.
type Table struct {
	conn *netlink.Conn
	// routes is used to list the node's addresses.
	routes *routes.Handle
}

// Open opens the connection to the kernel.
func (t *Table) Open() (err error) {
	if t.conn, err = netlink.Dial(unix.NETLINK_NETFILTER, nil); err != nil {
		return fmt.Errorf("open the conntrack table: %w", err)
	}
	if t.routes == nil {
		if t.routes, err = routes.NewHandle(unix.NETLINK_ROUTE); err != nil {
			t.Close()
			return fmt.Errorf("open the list of addresses: %w", err)
		}
	}
	return nil
}

// Close closes the connection to the kernel.
func (t *Table) Close() {
	t.closeConn()
	if t.routes != nil {
		t.routes.Close()
	}
}

func (t *Table) closeConn() {
	if t.conn != nil {
		_ = t.conn.Close()
		t.conn = nil
	}
}

// OwnAddresses returns this node's addresses.
func (t *Table) OwnAddresses() (map[netip.Addr]bool, error) {
	list, err := hostnet.Dump(func() ([]routes.Addr, error) { return t.routes.AddrList(nil, routes.FAMILY_ALL) })
	own := make(map[netip.Addr]bool, len(list))
	for _, a := range list {
		if addr, ok := netip.AddrFromSlice(a.IP); ok {
			own[addr.Unmap()] = true
		}
	}
	return own, err
}

// Remove removes the UDP entries of a family that match the filter, and for which wrong returns true.
func (t *Table) Remove(f Family, which Filter, wrong func(*Entry) bool) (removed int, err error) {
	if t.conn == nil {
		if err := t.Open(); err != nil {
			return 0, err
		}
	}
	// After an error, unread responses may remain.
	defer func() {
		if err != nil {
			t.closeConn()
		}
	}()
	answers, err := t.execute(msgGet, netlink.Dump, f, which.dumpRequest())
	if err != nil {
		return 0, fmt.Errorf("list: %w", err)
	}
	for _, answer := range answers {
		var e Entry
		if err := e.decode(answer.Data); err != nil {
			return removed, fmt.Errorf("read an entry: %w", err)
		}
		// Kernels before 5.8 ignore the filter.
		if e.protocol != unix.IPPROTO_UDP || !wrong(&e) {
			continue
		}
		_, err := t.execute(msgDelete, netlink.Acknowledge, f, e.deleteRequest())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return removed, fmt.Errorf("remove: %w", err)
		}
		removed++
	}
	return removed, nil
}

func (t *Table) execute(message netlink.HeaderType, flags netlink.HeaderFlags, f Family, ae *netlink.AttributeEncoder) ([]netlink.Message, error) {
	attributes, err := ae.Encode()
	if err != nil {
		return nil, err
	}
	return t.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: message, Flags: netlink.Request | flags},
		Data:   append([]byte{byte(f), unix.NFNETLINK_V0, 0, 0}, attributes...),
	})
}

// dumpRequest returns the attributes of a request for the entries that the filter selects.
func (which Filter) dumpRequest() *netlink.AttributeEncoder {
	same := uint32(sameProtocol)
	if which.Port != 0 {
		same |= samePort
	}
	ae := netlink.NewAttributeEncoder()
	ae.Nested(attrOriginal, func(tuple *netlink.AttributeEncoder) error {
		tuple.Nested(tupleProto, func(proto *netlink.AttributeEncoder) error {
			proto.Uint8(protoNumber, unix.IPPROTO_UDP)
			proto.Bytes(protoDestination, binary.BigEndian.AppendUint16(nil, which.Port))
			return nil
		})
		return nil
	})
	if which.Endpoint.IsValid() {
		ae.Nested(attrReply, func(tuple *netlink.AttributeEncoder) error {
			tuple.Nested(tupleIP, func(ip *netlink.AttributeEncoder) error {
				ip.Bytes(sourceAttribute(which.Endpoint), which.Endpoint.AsSlice())
				return nil
			})
			return nil
		})
	}
	ae.Nested(attrFilter, func(filter *netlink.AttributeEncoder) error {
		filter.Uint32(filterOriginal, same)
		if which.Endpoint.IsValid() {
			filter.Uint32(filterReply, sameSource)
		}
		return nil
	})
	return ae
}

func sourceAttribute(ip netip.Addr) uint16 {
	if ip.Is4() {
		return ipv4Source
	}
	return ipv6Source
}

// deleteRequest returns the attributes of a request to delete the entry. They include the ID, so
// that a newer entry of the same client is not deleted.
func (e *Entry) deleteRequest() *netlink.AttributeEncoder {
	ae := netlink.NewAttributeEncoder()
	ae.Bytes(unix.NLA_F_NESTED|attrOriginal, e.original)
	ae.Bytes(attrID, e.id)
	if e.zone != nil {
		ae.Bytes(attrZone, e.zone)
	}
	return ae
}

// decode decodes an entry from a message. The entry keeps references to the message.
func (e *Entry) decode(message []byte) error {
	if len(message) < headerSize {
		return fmt.Errorf("a message of %d bytes", len(message))
	}
	ad, err := netlink.NewAttributeDecoder(message[headerSize:])
	if err != nil {
		return err
	}
	ad.ByteOrder = binary.BigEndian
	var original, reply tuple
	for ad.Next() {
		switch ad.Type() {
		case attrOriginal:
			e.original = ad.Bytes()
			ad.Nested(original.decode)
		case attrReply:
			ad.Nested(reply.decode)
		case attrID:
			e.id = ad.Bytes()
		case attrZone:
			e.zone = ad.Bytes()
		}
	}
	e.protocol = original.protocol
	e.Destination = netip.AddrPortFrom(original.destination, original.destinationPort)
	e.ReplySource = netip.AddrPortFrom(reply.source, reply.sourcePort)
	return ad.Err()
}

// tuple is one direction of a connection.
type tuple struct {
	source, destination         netip.Addr
	sourcePort, destinationPort uint16
	protocol                    uint8
}

func (t *tuple) decode(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		switch ad.Type() {
		case tupleIP:
			ad.Nested(t.decodeAddresses)
		case tupleProto:
			ad.Nested(t.decodePorts)
		}
	}
	return nil
}

func (t *tuple) decodeAddresses(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		switch ad.Type() {
		case ipv4Source, ipv6Source:
			t.source, _ = netip.AddrFromSlice(ad.Bytes())
		case ipv4Destination, ipv6Destination:
			t.destination, _ = netip.AddrFromSlice(ad.Bytes())
		}
	}
	return nil
}

func (t *tuple) decodePorts(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		switch ad.Type() {
		case protoNumber:
			t.protocol = ad.Uint8()
		case protoSource:
			t.sourcePort = ad.Uint16()
		case protoDestination:
			t.destinationPort = ad.Uint16()
		}
	}
	return nil
}

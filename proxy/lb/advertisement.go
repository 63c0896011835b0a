package lb

import (
	"encoding/binary"
	"hash/fnv"
	"net"
	"net/netip"
	"slices"
)

// Advertisements are Ethernet frames, so they need no address or port, no IP firewall drops them, and no
// router or pod can send them. All numbers are big-endian:
//
//	magic (4) | node (8) | revision (8) | number of claims (1) | claims
//	claim: kind (1) | term (4) | address (16, IPv4 mapped to IPv6)
const (
	// electionType is the first of the two EtherTypes that IEEE 802 sets aside for local use.
	electionType = 0x88b5
	// magic ends with the version of the format.
	magic      = "skl1"
	headerSize = len(magic) + 8 + 8 + 1
	claimSize  = 1 + 4 + 16
	// maxClaims keeps a frame below the minimum MTU of IPv6.
	maxClaims = 50
)

// electionGroup is the locally administered multicast address to which advertisements are sent.
var electionGroup = net.HardwareAddr{0x03, 's', 'k', 'i', 'f', 'f'}

// nodeID identifies a node in advertisements.
type nodeID uint64

func idOf(name string) nodeID {
	h := fnv.New64a()
	h.Write([]byte(name))
	return nodeID(h.Sum64())
}

// advertisement is what a node tells the others on a link.
type advertisement struct {
	node nodeID
	// revision is that of the sender's view.
	revision uint64
	claims   []claim
}

// claim is a statement about an address.
type claim struct {
	kind claimKind
	// term grows with each takeover. If two nodes own an address, the higher term wins.
	term uint32
	addr netip.Addr
}

type claimKind uint8

const (
	// owning means that the sender answers for the address.
	owning claimKind = iota + 1
	// releasing asks the others to take over now.
	releasing
	// yielding tells the owner that the sender has answered as well, so clients need to be corrected.
	yielding
)

// marshal returns the frames for an advertisement, none if it has no claims.
func (a advertisement) marshal() (frames [][]byte) {
	for claims := range slices.Chunk(a.claims, maxClaims) {
		b := append(make([]byte, 0, headerSize+len(claims)*claimSize), magic...)
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(a.node)), a.revision)
		b = append(b, byte(len(claims)))
		for _, c := range claims {
			addr := c.addr.As16()
			b = append(binary.BigEndian.AppendUint32(append(b, byte(c.kind)), c.term), addr[:]...)
		}
		frames = append(frames, b)
	}
	return frames
}

// parseAdvertisement parses a frame, which may have padding at its end.
func parseAdvertisement(b []byte) (a advertisement, ok bool) {
	if len(b) < headerSize || string(b[:len(magic)]) != magic {
		return a, false
	}
	size := int(b[headerSize-1]) * claimSize
	if len(b) < headerSize+size {
		return a, false
	}
	a.node, a.revision = nodeID(binary.BigEndian.Uint64(b[4:])), binary.BigEndian.Uint64(b[12:])
	for c := range slices.Chunk(b[headerSize:headerSize+size], claimSize) {
		a.claims = append(a.claims, claim{claimKind(c[0]), binary.BigEndian.Uint32(c[1:]), netip.AddrFrom16([16]byte(c[5:])).Unmap()})
	}
	return a, true
}

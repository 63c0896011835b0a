package lb

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/host/hostnet"
	"skiff/proxy/service"
)

// socketTables are the kernel's lists of sockets in /proc/net (proc_net(5)). Unlike sock_diag, every
// kernel has them. Those of IPv6 and SCTP are missing if it lacks these protocols.
var socketTables = map[service.Protocol][]string{
	service.TCP: {"tcp", "tcp6"}, service.UDP: {"udp", "udp6"}, service.SCTP: {"sctp/eps"},
}

// Listeners is listeners for the name of a protocol in the API.
func Listeners(protocol string) ([]netip.AddrPort, error) {
	return listeners(service.PortOf(corev1.Protocol(protocol), 0).Protocol)
}

// listeners returns the addresses and ports on which programs in this network namespace accept packets of
// a protocol.
func listeners(protocol service.Protocol) (found []netip.AddrPort, err error) {
	for i, name := range socketTables[protocol] {
		f, err := os.Open("/proc/thread-self/net/" + name)
		if errors.Is(err, fs.ErrNotExist) && (i > 0 || protocol == service.SCTP) {
			continue
		}
		if err != nil {
			return nil, err
		}
		more, err := parseSockets(f, protocol)
		if err = errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Name(), err)
		}
		found = append(found, more...)
	}
	return found, nil
}

// The states of sockets in these lists.
const (
	stateListening   = "0A"
	stateUnconnected = "07"
)

func parseSockets(r io.Reader, protocol service.Protocol) (found []netip.AddrPort, err error) {
	lines := bufio.NewScanner(r)
	for lines.Scan(); lines.Scan(); { // the first line has the headings
		switch fields := strings.Fields(lines.Text()); {
		case len(fields) < 6:
		case protocol == service.SCTP:
			if port, err := strconv.ParseUint(fields[5], 10, 16); err == nil {
				found = append(found, netip.AddrPortFrom(netip.IPv6Unspecified(), uint16(port)))
			}
		case protocol == service.TCP && fields[3] != stateListening:
			return found, nil // the connections follow, and there may be many
		case protocol == service.TCP || fields[3] == stateUnconnected:
			found = append(found, parseSocketAddress(fields[1]))
		}
	}
	return found, lines.Err()
}

// parseSocketAddress parses ADDRESS:PORT in hexadecimal, where the address consists of 32-bit words in the
// machine's byte order. If the text is invalid, so is the result.
func parseSocketAddress(text string) netip.AddrPort {
	address, number, _ := strings.Cut(text, ":")
	bytes, err := hex.DecodeString(address)
	port, portErr := strconv.ParseUint(number, 16, 16)
	if err != nil || portErr != nil || len(bytes)%4 != 0 {
		return netip.AddrPort{}
	}
	for word := range slices.Chunk(bytes, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	return netip.AddrPortFrom(hostnet.AddrOf(bytes), uint16(port))
}

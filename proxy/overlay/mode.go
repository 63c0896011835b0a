package overlay

import (
	"fmt"
	"slices"
	"strings"

	"skiff/internal/texts"
)

// Mode is the way in which pods on different nodes are connected.
type Mode string

// The modes are described in the package's documentation.
const (
	VXLAN     Mode = "vxlan"
	HostGW    Mode = "host-gw"
	WireGuard Mode = "wireguard"
	None      Mode = "none"
)

// Modes are all modes, with the default first.
var Modes = []Mode{VXLAN, HostGW, WireGuard, None}

// ParseMode returns the mode with the given name; "" means the default.
func ParseMode(name string) (Mode, error) {
	if name == "" {
		return VXLAN, nil
	}
	if !slices.Contains(Modes, Mode(name)) {
		return "", fmt.Errorf("unknown mode %q, expected one of %s", name, ModeNames())
	}
	return Mode(name), nil
}

// ModeNames returns the names of all modes, separated by commas.
func ModeNames() string {
	return strings.Join(texts.Plain(Modes), ", ")
}

// overhead returns the number of bytes that a mode adds to each packet. v6 means that the nodes are
// connected over IPv6.
func (m Mode) overhead(v6 bool) int {
	bytes := 0
	switch m {
	case VXLAN:
		bytes = 14 + 8 + 8 + 20 // Ethernet, vxlan, UDP, IPv4
	case WireGuard:
		bytes = 32 + 8 + 20 // header and tag, UDP, IPv4
	default:
		return 0
	}
	if v6 {
		bytes += 20
	}
	return bytes
}

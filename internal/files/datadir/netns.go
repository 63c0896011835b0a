package datadir

import (
	"os"
	"strings"
)

// NetNS identifies a network namespace during one boot of a box. The links, addresses and rules
// that a process has created only exist there.
type NetNS struct {
	// Boot is the kernel's ID of the boot.
	Boot string `json:"boot,omitempty"`
	// Network is the name of the namespace in /proc: net:[4026531840].
	Network string `json:"network,omitempty"`
}

// IsCurrent reports whether this process is in the namespace. It returns true if n is unknown.
func (n NetNS) IsCurrent() bool { return n == NetNS{} || n == currentNetNS() }

// BeforeReboot reports whether the namespace existed during an earlier boot.
func (n NetNS) BeforeReboot() bool { return n.Boot != "" && n.Boot != currentNetNS().Boot }

func currentNetNS() NetNS {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return NetNS{}
	}
	network, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return NetNS{}
	}
	return NetNS{Boot: strings.TrimSpace(string(boot)), Network: network}
}

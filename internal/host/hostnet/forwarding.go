package hostnet

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
)

const ipv6Settings = "net/ipv6/conf/"

// EnableForwarding makes the box forward packets of an address's family.
//
// A box that forwards IPv6 counts as a router: the kernel removes the default routes that it has learned
// from router advertisements, and ignores further ones unless accept_ra is 2. So links that accept
// advertisements get that value first, and so does the default for links that appear later.
func EnableForwarding(family netip.Addr) error {
	if family.Is4() {
		return SetSysctl("net/ipv4/ip_forward", "1")
	}
	if sysctl(ipv6Settings+"all/forwarding") == "1" {
		return nil
	}
	links, err := os.ReadDir("/proc/sys/" + ipv6Settings)
	if err != nil {
		return fmt.Errorf("forward IPv6: %w", err)
	}
	for _, l := range links {
		dir := ipv6Settings + l.Name()
		if l.Name() == "all" || sysctl(dir+"/accept_ra") != "1" || sysctl(dir+"/forwarding") != "0" {
			continue
		}
		if err := SetSysctl(dir+"/accept_ra", "2"); err != nil && !errors.Is(err, fs.ErrNotExist) { // or the link is gone
			return err
		}
	}
	return SetSysctl(ipv6Settings+"all/forwarding", "1")
}

// HasIPv6 reports whether the kernel supports IPv6, and it is not disabled.
func HasIPv6() bool {
	return sysctl(ipv6Settings+"lo/disable_ipv6") == "0" && sysctl(ipv6Settings+"default/disable_ipv6") == "0"
}

// sysctl returns a kernel parameter, "" if it cannot be read.
func sysctl(name string) string {
	value, _ := os.ReadFile("/proc/sys/" + name)
	return strings.TrimSpace(string(value))
}

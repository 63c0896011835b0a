package check

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"skiff/internal/host/hostnet"
)

// The bits of the capabilities that matter, from capability.h.
const (
	capNetAdmin    = 12
	capSysAdmin    = 21
	capSysResource = 24
)

func capabilities(context.Context) Result {
	effective, err := effectiveCapabilities()
	if err != nil {
		return warn(err.Error(), "cannot read this process's capabilities")
	}
	has := func(bit uint) bool { return effective&(1<<bit) != 0 }
	switch {
	case !has(capSysAdmin):
		return fail("no CAP_SYS_ADMIN", "run skiff outside of a container, or in a privileged one")
	case !has(capNetAdmin):
		return fail("no CAP_NET_ADMIN", "run skiff outside of a container, or in a privileged one")
	case !has(capSysResource):
		return warn("no CAP_SYS_RESOURCE", "critical containers cannot be protected from the OOM killer")
	}
	return ok("sufficient")
}

func effectiveCapabilities() (uint64, error) {
	text, err := procField("/proc/self/status", "CapEff:")
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(text, 16, 64)
}

// procField returns the value of name in a file in /proc with "name value" lines.
func procField(path, name string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), name); ok {
			return strings.TrimSpace(value), nil
		}
	}
	return "", fmt.Errorf("%s has no %s", path, name)
}

const leastMemoryMiB = 200

func memory(context.Context) Result {
	text, err := procField("/proc/meminfo", "MemTotal:")
	if err != nil {
		return warn(err.Error(), "cannot determine the amount of memory")
	}
	kib, err := strconv.Atoi(strings.TrimSuffix(text, " kB"))
	if err != nil {
		return warn(text, "cannot determine the amount of memory")
	}
	if mib := kib / 1024; mib < leastMemoryMiB {
		return warn(fmt.Sprintf("%d MiB", mib), "256 MiB or more are recommended")
	}
	return ok("%d MiB", kib/1024)
}

func (b Box) clock(context.Context) Result {
	now := time.Now()
	if now.Before(b.Built) {
		return warn(now.UTC().Format(time.RFC3339)+", before this skiff was built", "set the clock, or run an NTP client; until then certificates appear not to be valid yet, and jobs run at the wrong time")
	}
	return ok("%s", now.UTC().Format(time.RFC3339))
}

func (b Box) address(context.Context) Result {
	for _, key := range slices.Sorted(maps.Keys(b.Own)) {
		for _, a := range b.Own[key] {
			if hostnet.CheckOwn(key, a) != nil {
				return fail("this box has no address "+a.String(), "correct or omit "+key)
			}
		}
	}
	a, err := b.Address()
	if err != nil {
		other, err := hostnet.Selector{Link: b.Interface}.Find()
		switch {
		case err == nil && other[0].Is6():
			return warn("only "+other[0].String()+", but the cluster's ranges are IPv4",
				"for an IPv6 cluster, set --cluster-cidr fd42::/48 --service-cidr fd43::/112; otherwise, no other box can reach this one")
		case err == nil:
			return warn("only "+other[0].String()+", but the cluster's first ranges are IPv6",
				"put the IPv4 ranges first in --cluster-cidr and --service-cidr; otherwise, no other box can reach this one")
		case b.Interface != "":
			return warn("none on "+b.Interface, "bring the interface up, or correct --node-interface; until then no other box can reach this one")
		}
		return warn("none except loopback", "connect the box to a network, or set --node-ip; until then no other box can reach it")
	}
	if hostnet.CheckOwn("", a) != nil {
		return warn(a.String()+", which this box does not have", "correct or omit advertise-address, unless connections to it are forwarded to this box")
	}
	return ok("%s", a)
}

package stats

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"skiff/agent/kubelet/cgroup"
)

// link has the counters of a network interface.
type link struct {
	name                                    string
	rxBytes, rxPackets, rxErrors, rxDropped uint64
	txBytes, txPackets, txErrors, txDropped uint64
}

// ignoredLinks are name prefixes of interfaces that are left out: loopback, the node's ends of the pods' links, and the
// bridges of other container engines, whose traffic belongs to the containers.
var ignoredLinks = []string{"lo", "veth", "skv", "docker", "nerdctl"}

// links returns the interfaces in the network namespace of a process ("self" for this one, "" for none).
func links(process string) []link {
	if process == "" {
		return nil
	}
	data := cgroup.ReadFile("/proc/" + process + "/net/dev")
	if data == nil {
		return nil
	}
	var all []link
	for line := range bytes.Lines(data) {
		name, rest, ok := bytes.Cut(line, []byte{':'})
		fields := strings.Fields(string(rest))
		l := link{name: string(bytes.TrimSpace(name))}
		ignored := slices.ContainsFunc(ignoredLinks, func(p string) bool { return strings.HasPrefix(l.name, p) })
		if !ok || len(fields) < 16 || ignored {
			continue
		}
		for i, out := range map[int]*uint64{
			0: &l.rxBytes, 1: &l.rxPackets, 2: &l.rxErrors, 3: &l.rxDropped,
			8: &l.txBytes, 9: &l.txPackets, 10: &l.txErrors, 11: &l.txDropped,
		} {
			*out, _ = strconv.ParseUint(fields[i], 10, 64)
		}
		all = append(all, l)
	}
	return all
}

// podLinks returns the interfaces in the network namespace of a pod, as its pause container sees them,
// or its first container if it has none. CRI-O gives such a sandbox an empty cgroup.
func (c *Collector) podLinks(p *podUsage) []link {
	if p.sandbox != nil {
		if pause := c.inspect(&p.sandbox.measured, maxChecked).first; pause != "" {
			return links(pause)
		}
	}
	if len(p.containers) > 0 {
		return links(c.inspect(&p.containers[0].measured, maxChecked).first)
	}
	return nil
}

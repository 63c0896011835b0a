package hostport

import (
	"errors"
	"net/netip"
	"slices"

	"skiff/internal/host/conntrack"
)

// EndFlows ends the UDP flows that are forwarded to pods' addresses, through host ports or services. The
// pods must be gone from the rules: the next packet of a client goes where the rules say now.
func EndFlows(pods []netip.Addr) error {
	return endFlows(func(table *conntrack.Table) (errs []error) {
		for _, pod := range pods {
			_, err := table.Remove(conntrack.FamilyOf(pod), conntrack.Filter{Endpoint: pod}, func(e *conntrack.Entry) bool {
				return e.ReplySource.Addr() == pod && e.Destination != e.ReplySource
			})
			errs = append(errs, err)
		}
		return errs
	})
}

// redirectFlows ends the UDP flows to the mappings' host ports that go elsewhere: to another pod or, if
// clients did not wait for the pod, to the node itself.
func (p *Ports) redirectFlows(mappings []Mapping) error {
	mappings = slices.DeleteFunc(slices.Clone(mappings), func(m Mapping) bool {
		return m.Protocol != "udp" || slices.Contains(p.Reserved.Ports, Port{Protocol: "udp", Port: m.HostPort})
	})
	if len(mappings) == 0 {
		return nil
	}
	return endFlows(func(table *conntrack.Table) []error {
		own, err := table.OwnAddresses()
		errs := []error{err}
		for _, m := range mappings {
			_, err := table.Remove(conntrack.FamilyOf(m.Pod), conntrack.Filter{Port: m.HostPort}, func(e *conntrack.Entry) bool {
				to := e.Destination.Addr()
				return e.Destination.Port() == m.HostPort && (own[to] || to.IsLoopback()) && p.forwards(m, to) &&
					e.ReplySource != netip.AddrPortFrom(m.Pod, m.PodPort)
			})
			errs = append(errs, err)
		}
		return errs
	})
}

// forwards reports whether the mapping applies to packets for an address of the node.
func (p *Ports) forwards(m Mapping, to netip.Addr) bool {
	for _, reserved := range p.Reserved.CIDRs {
		if reserved.Contains(to) {
			return false
		}
	}
	return !m.HostIP.IsValid() || m.HostIP.IsUnspecified() || m.HostIP == to
}

func endFlows(end func(*conntrack.Table) []error) error {
	var table conntrack.Table
	if err := table.Open(); err != nil {
		return err
	}
	defer table.Close()
	return errors.Join(end(&table)...)
}

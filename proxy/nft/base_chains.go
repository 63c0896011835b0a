package nft

import (
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Chains that do not depend on the services.
const (
	chainClosed    = "closed"
	chainFirewall  = "firewall"
	chainUnclaimed = "closed-or-unclaimed"
	chainReject    = "reject"
	chainDrop      = "drop"
)

// addSets adds the table's empty maps and sets to the transaction.
func (t *Table) addSets() error {
	addr, proto, port := t.f.addrType, nftables.TypeInetProto, nftables.TypeInetService
	// The nft tool crashes on plain integers in concatenations, because they have no size.
	index := nftables.TypeMark
	endpoint := nftables.MustConcatSetType(addr, port)
	serviceType := nftables.MustConcatSetType(addr, proto, port)
	nodePortType := nftables.MustConcatSetType(proto, port)
	sets := []struct {
		into **nftables.Set
		set  nftables.Set
	}{
		{&t.services, nftables.Set{Name: "services", IsMap: true, KeyType: serviceType, DataType: nftables.TypeVerdict}},
		{&t.nodePorts, nftables.Set{Name: "nodeports", IsMap: true, KeyType: nodePortType, DataType: nftables.TypeVerdict}},
		{&t.closed, nftables.Set{Name: "closed-services", IsMap: true, KeyType: serviceType, DataType: nftables.TypeVerdict}},
		{&t.closedNodePorts, nftables.Set{Name: "closed-nodeports", IsMap: true, KeyType: nodePortType, DataType: nftables.TypeVerdict}},
		{&t.firewall, nftables.Set{Name: "firewall-services", IsMap: true, KeyType: serviceType, DataType: nftables.TypeVerdict}},
		{&t.endpoints, nftables.Set{Name: "endpoints", IsMap: true, KeyType: nftables.MustConcatSetType(addr, proto, port, index), DataType: endpoint}},
		{&t.affinity, nftables.Set{Name: "affinity", IsMap: true, KeyType: nftables.MustConcatSetType(addr, addr, proto, port), DataType: endpoint, HasTimeout: true, Dynamic: true, Size: affinitySize}},
		{&t.localhostPorts, nftables.Set{Name: "localhost-ports", KeyType: nodePortType}},
		{&t.hairpin, nftables.Set{Name: "hairpin", KeyType: nftables.MustConcatSetType(addr, addr)}},
	}
	for _, s := range sets {
		set := s.set
		set.Table, set.Concatenation = t.table, true
		if err := t.conn.AddSet(&set, nil); err != nil {
			return fmt.Errorf("add nftables set %s: %w", set.Name, err)
		}
		*s.into = &set
	}
	return nil
}

func (t *Table) chain(name string, rules ...[]expr.Any) {
	t.hook(&nftables.Chain{Name: name}, rules...)
}

func (t *Table) hook(c *nftables.Chain, rules ...[]expr.Any) {
	c.Table = t.table
	t.conn.AddChain(c)
	for _, r := range rules {
		t.conn.AddRule(&nftables.Rule{Table: t.table, Chain: c, Exprs: r})
	}
}

// addBaseChains adds the chains that every packet to a service passes through.
func (t *Table) addBaseChains() {
	f := t.f
	t.chain(chainReject, rule(isTCP(), []expr.Any{resetTCP()}), []expr.Any{f.unreachable()})
	t.chain(chainDrop, verdict(expr.VerdictDrop))
	t.chain(chainClosed, t.frontends(t.closed, t.closedNodePorts)...)
	t.addUnclaimedChain()
	t.addClampChain()
	t.addMasqueradeChains()
	t.addProxySourceChain()
	t.chain(chainFirewall, f.registers().destination().protocolAndPort().verdict(t.firewall))

	// These rules are repeated in each hook, because a common chain would cost every new connection
	// a jump.
	dispatch := t.frontends(t.services, t.nodePorts)
	nat := func(name string, hook *nftables.ChainHook, priority *nftables.ChainPriority, rules ...[]expr.Any) {
		t.hook(&nftables.Chain{Name: name, Type: nftables.ChainTypeNAT, Hooknum: hook, Priority: priority}, rules...)
	}
	nat("nat-prerouting", nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, dispatch...)
	nat("nat-output", nftables.ChainHookOutput, nftables.ChainPriorityNATDest, slices.Concat([][]expr.Any{acceptDirect()}, dispatch, [][]expr.Any{t.localhostDispatch()})...)
	nat("nat-postrouting", nftables.ChainHookPostrouting, nftables.ChainPriorityRef(beforeOthers), t.masqueradeRules()...)

	t.addLocalhostChains()

	filter := func(name string, hook *nftables.ChainHook, priority *nftables.ChainPriority, rules ...[]expr.Any) {
		t.hook(&nftables.Chain{Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: priority}, rules...)
	}
	// Check the source before the destination is translated.
	early := new(*nftables.ChainPriorityNATDest - 10)
	filter("firewall-prerouting", nftables.ChainHookPrerouting, early, rule(newConnection(), jump(chainFirewall)))
	filter("firewall-output", nftables.ChainHookOutput, early, rule(newConnection(), notDirect(), jump(chainFirewall)))
	filter("filter-input", nftables.ChainHookInput, nftables.ChainPriorityFilter, rule(newConnection(), jump(chainClosed)))
	filter("filter-forward", nftables.ChainHookForward, nftables.ChainPriorityFilter, rule(isSYN(), jump(chainClamp)), rule(newConnection(), jump(chainUnclaimed)))
	filter("filter-output", nftables.ChainHookOutput, nftables.ChainPriorityFilter, rule(newConnection(), notDirect(), jump(chainUnclaimed)))
}

// closeBeforeRouting rejects or drops the pods' packets to closed services of IPv6 earlier than those of
// IPv4. The kernel never forwards IPv6 to loopback, where the service range is routed, so they would not
// get to the forward hook. Kernels before 5.11 cannot reject that early, and answer "no route" instead.
// That is why this is a transaction of its own.
func (t *Table) closeBeforeRouting() error {
	if t.f != ipv6 {
		return nil
	}
	t.hook(&nftables.Chain{
		Name: "filter-prerouting", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityFilter,
	}, rule(newConnection(), notDirect(), jump(chainUnclaimed)))
	err := t.commit()
	if errors.Is(err, unix.EOPNOTSUPP) {
		return t.reconnect()
	}
	return err
}

func (t *Table) addUnclaimedChain() {
	t.chain(chainUnclaimed, slices.Concat(t.frontends(t.closed, t.closedNodePorts), t.rejectServiceCIDRs())...)
}

// SetAddedRanges changes the service ranges besides the configured ones, in one transaction.
func (t *Table) SetAddedRanges(ranges []netip.Prefix) error {
	same := slices.Equal(t.added, ranges)
	t.added = ranges
	if same || t.closed == nil || t.broken {
		return nil // the next Reset uses them
	}
	t.conn.FlushChain(&nftables.Chain{Name: chainUnclaimed, Table: t.table})
	t.addUnclaimedChain()
	if err := t.commit(); err != nil {
		return fmt.Errorf("change the service ranges in nftables: %w", err)
	}
	return nil
}

// frontends returns the rules that look up the packet's frontend in two verdict maps.
func (t *Table) frontends(services, nodePorts *nftables.Set) [][]expr.Any {
	return [][]expr.Any{
		t.f.registers().destination().protocolAndPort().verdict(services),
		rule(t.f.toThisNode(), t.f.registers().protocolAndPort().verdict(nodePorts)),
	}
}

// toPods returns rules that return from the chain for packets to pods.
func (t *Table) toPods() (rules [][]expr.Any) {
	for _, p := range t.cfg.PodCIDRs {
		if t.f.has(p.Addr()) {
			rules = append(rules, rule(t.f.within(t.f.daddr, p, true), verdict(expr.VerdictReturn)))
		}
	}
	return rules
}

// notFromPods matches packets that were not sent by a pod.
func (t *Table) notFromPods() (match []expr.Any) {
	for _, p := range t.cfg.PodCIDRs {
		if t.f.has(p.Addr()) {
			match = append(match, t.f.within(t.f.saddr, p, false)...)
		}
	}
	return match
}

// rejectServiceCIDRs returns rules that reject packets to the service ranges that no other rule has
// forwarded. Otherwise they would leave through the box's uplink.
func (t *Table) rejectServiceCIDRs() (rules [][]expr.Any) {
	for _, a := range t.cfg.LocalDNS {
		if t.f.has(a) {
			rules = append(rules, rule(t.f.equal(t.f.daddr, a), verdict(expr.VerdictReturn)))
		}
	}
	for _, p := range slices.Concat(t.cfg.ServiceCIDRs, t.added) {
		if t.f.has(p.Addr()) {
			rules = append(rules, rule(t.f.within(t.f.daddr, p, true), jump(chainReject)))
		}
	}
	return rules
}

// masqueradeRules returns the rules that masquerade marked packets, packets of pods that reach
// themselves through a service, packets from localhost, and packets from pods to destinations outside
// of the cluster.
func (t *Table) masqueradeRules() [][]expr.Any {
	f := t.f
	hairpin := f.registers().source().destination()
	rules := [][]expr.Any{
		rule(fromIngressProxy(), jump(chainProxySource)),
		rule(f.equal(f.saddr, t.localhostSource), goTo(chainMasquerade)),
		rule(isMarked(), setMark(false), goTo(chainMasquerade)),
		rule(forwarded(), hairpin.exprs, []expr.Any{
			&expr.Lookup{SourceRegister: firstRegister, SetName: t.hairpin.Name, SetID: t.hairpin.ID}, masquerade(),
		}),
	}
	return append(rules, t.masqueradePods()...)
}

// masqueradePods returns the rules that masquerade packets from pods to destinations outside of the cluster.
func (t *Table) masqueradePods() [][]expr.Any {
	if t.cfg.KeepPodSources {
		return nil
	}
	f, rules := t.f, t.toPods()
	for _, p := range append([]netip.Prefix{netip.MustParsePrefix("224.0.0.0/4")}, t.cfg.NoMasquerade...) {
		if f.has(p.Addr()) {
			rules = append(rules, rule(f.within(f.daddr, p.Masked(), true), verdict(expr.VerdictReturn)))
		}
	}
	for _, p := range t.cfg.PodCIDRs {
		if f.has(p.Addr()) {
			rules = append(rules, rule(f.within(f.saddr, p, true), goTo(chainMasquerade)))
		}
	}
	return rules
}

// sourceRangeChainName returns the name of the chain that accepts packets from the given sources.
// Services with the same sources share the chain.
func sourceRangeChainName(sources []netip.Prefix) string {
	h := fnv.New64a()
	for _, p := range sources {
		fmt.Fprintln(h, p)
	}
	return fmt.Sprintf("from-%x", h.Sum64())
}

// ensureSourceRangeChain adds the chain that drops packets from all other sources, unless it
// exists, and returns its name.
func (t *Table) ensureSourceRangeChain(sources []netip.Prefix) string {
	name := sourceRangeChainName(sources)
	if t.sourceRangeChains[name] != nil {
		return name
	}
	t.sourceRangeChains[name] = sources
	var rules [][]expr.Any
	for _, p := range sources {
		if t.f.has(p.Addr()) {
			rules = append(rules, rule(t.f.within(t.f.saddr, p, true), verdict(expr.VerdictReturn)))
		}
	}
	t.chain(name, append(rules, verdict(expr.VerdictDrop))...)
	return name
}

package nft

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"skiff/proxy/loopback"
	"skiff/proxy/service"
)

// TableName is the name of Skiff's tables.
const TableName = "skiff"

// Config configures a Table.
type Config struct {
	// PodCIDRs are the cluster's pod ranges.
	PodCIDRs []netip.Prefix
	// ServiceCIDRs are the cluster's service ranges, including one of the table's family.
	ServiceCIDRs []netip.Prefix
	// LocalDNS are addresses in the service ranges on which this node serves DNS itself.
	LocalDNS []netip.Addr
	// KeepPodSources leaves it to others to masquerade the packets that pods send out of the cluster.
	KeepPodSources bool
	// NoMasquerade does the same for some destinations.
	NoMasquerade []netip.Prefix
}

// Table is the kernel's table for one address family. It is not safe for concurrent use. The caller
// must close it.
type Table struct {
	cfg   Config
	f     *family
	table *nftables.Table
	conn  *nftables.Conn
	// localhostSource replaces the source of packets from localhost to node ports (localhost.go).
	localhostSource netip.Addr
	// proxySource, if valid, replaces the source of the ingress proxy's packets to pods (ingress_proxy.go).
	proxySource netip.Addr
	// added are further service ranges.
	added []netip.Prefix
	// broken means that the connection must be replaced.
	broken bool

	services, nodePorts, closed, closedNodePorts, firewall, endpoints, affinity, hairpin, localhostPorts *nftables.Set

	// serviceChains and sourceRangeChains are the existing chains, the latter with their sources.
	serviceChains     map[serviceChain]bool
	sourceRangeChains map[string][]netip.Prefix
	// jumps counts the entries that lead to a chain. unused counts the rules of the chains that have lost their last one.
	jumps  map[string]int
	unused int
	// localAddrs counts the backends that have an endpoint with a given address on this node.
	localAddrs map[netip.Addr]int
}

// New returns the table for a family. Reset creates it in the kernel. New returns an error if the
// kernel does not support nftables.
func New(cfg Config, v6 bool) (*Table, error) {
	f := ipv4
	if v6 {
		f = ipv6
	}
	i := slices.IndexFunc(cfg.ServiceCIDRs, func(p netip.Prefix) bool { return f.has(p.Addr()) })
	if i < 0 {
		return nil, errors.New("there is no service range of the table's address family")
	}
	conn, err := dial(nftables.AsLasting())
	if err != nil {
		return nil, err
	}
	return &Table{
		cfg: cfg, f: f, conn: conn, table: &nftables.Table{Family: f.table, Name: TableName}, localhostSource: loopback.Source(cfg.ServiceCIDRs[i]),
	}, nil
}

// Reset replaces the whole table in one transaction.
func (t *Table) Reset(rules service.Rules) error {
	if err := t.recreate(); err != nil {
		return err
	}
	t.serviceChains, t.sourceRangeChains, t.localAddrs = map[serviceChain]bool{}, map[string][]netip.Prefix{}, map[netip.Addr]int{}
	t.jumps, t.unused = map[string]int{}, 0
	if err := t.addSets(); err != nil {
		t.broken = true
		return err
	}
	t.addBaseChains()
	if err := t.Apply(service.Diff(nil, rules)); err != nil {
		return err
	}
	if err := t.addPortRanges(); err != nil {
		return err
	}
	return t.closeBeforeRouting()
}

// ResetWithoutServices replaces the whole table with the rules that pods need to get out of the cluster.
func (t *Table) ResetWithoutServices() error {
	if err := t.recreate(); err != nil {
		return err
	}
	t.addClampChain()
	t.chain(chainMasquerade, []expr.Any{masquerade()})
	t.hook(&nftables.Chain{
		Name: "nat-postrouting", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityRef(afterOthers),
	}, t.masqueradePods()...)
	t.hook(&nftables.Chain{
		Name: "filter-forward", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
	}, rule(isSYN(), jump(chainClamp)))
	return t.commit()
}

// recreate begins a transaction with an empty table.
func (t *Table) recreate() error {
	if t.broken {
		if err := t.reconnect(); err != nil {
			return err
		}
	}
	// Adding the table first ensures that deleting it succeeds.
	t.conn.AddTable(t.table)
	t.conn.DelTable(t.table)
	t.conn.AddTable(t.table)
	return nil
}

// Apply applies the changes in one transaction. It ignores frontends of the other family.
func (t *Table) Apply(changes []service.Change) error {
	tx := transaction{Table: t}
	for _, c := range changes {
		if t.f.has(c.Frontend.Addr) {
			tx.change(c)
		}
	}
	if err := tx.queue(); err != nil {
		t.broken = true
		return err
	}
	if err := t.commit(); err != nil {
		return fmt.Errorf("commit nftables transaction of %d changes: %w", len(changes), err)
	}
	if err := t.removeUnusedChains(); err != nil {
		return err
	}
	return t.forgetClients(changes)
}

// Check returns an error if the table no longer exists in the kernel. Many firewalls run `flush
// ruleset` before they load their rules, which removes the tables of all programs.
func (t *Table) Check() error {
	_, err := t.conn.ListTableOfFamily(TableName, t.f.table)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("another program has removed the nftables table %s", TableName)
	}
	if err != nil {
		t.broken = true
		return fmt.Errorf("find the nftables table %s: %w", TableName, err)
	}
	return nil
}

// ensureServiceChain adds a service chain, unless it exists, and returns its name.
func (t *Table) ensureServiceChain(w serviceChain) string {
	name := w.chainName()
	if t.serviceChains[w] {
		return name
	}
	t.serviceChains[w] = true
	var rules [][]expr.Any
	if w.internal > 0 {
		rules = t.shortCircuit(t.ensureServiceChain(w.internalChain()))
	}
	switch w.masquerade {
	case service.MasqueradeOutside:
		rules = append(rules, rule(t.notFromPods(), setMark(true)))
	case service.MasqueradeAlways:
		rules = append(rules, setMark(true))
	}
	switch {
	case w.endpoints == 0: // rejected in the filter chains
	case w.affinity > 0:
		rules = append(rules, t.forwardKnownClient(w), t.forwardNewClient(w))
	default:
		r := t.frontend(t.f.registers(), w).random(w.endpoints, w.firstIndex())
		rules = append(rules, r.forward(r.lookup(t.endpoints, firstRegister)))
	}
	t.chain(name, rules...)
	return name
}

// shortCircuit returns rules that send packets from pods and from this node to another chain.
// Packets from the node are masqueraded, because their source can be the same address as their
// original destination.
func (t *Table) shortCircuit(chain string) (rules [][]expr.Any) {
	for _, p := range t.cfg.PodCIDRs {
		if t.f.has(p.Addr()) {
			rules = append(rules, rule(t.f.within(t.f.saddr, p, true), goTo(chain)))
		}
	}
	return append(rules, rule(fromThisNode(), setMark(true), goTo(chain)))
}

// frontend loads the key of the packet's frontend.
func (t *Table) frontend(r *registers, w serviceChain) *registers {
	if w.nodePort {
		return r.unspecified().protocolAndPort()
	}
	return r.destination().protocolAndPort()
}

// Delete removes Skiff's tables of both families, if they exist.
func Delete() error {
	conn, err := dial()
	if err != nil {
		return err
	}
	for _, f := range []*family{ipv4, ipv6} {
		table := &nftables.Table{Family: f.table, Name: TableName}
		conn.AddTable(table)
		conn.DelTable(table)
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("delete nftables table %s: %w", TableName, err)
	}
	return nil
}

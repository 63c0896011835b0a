package halt

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
)

// ownTables are those of kube-proxy and flannel when they use nftables by themselves, not through iptables-nft.
var ownTables = []string{"kube-proxy", "flannel-ipv4", "flannel-ipv6"}

// iptablesTables are those of iptables-nft.
var iptablesTables = []string{"filter", "nat", "mangle", "raw"}

// batch is the number of changes whose answers fit into the buffer of a socket.
const batch = 64

func clearNFTables() error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	tables, err := conn.ListTables()
	if err != nil {
		return fmt.Errorf("list the tables of nftables: %w", err)
	}
	for _, t := range tables {
		switch {
		case slices.Contains(ownTables, t.Name):
			conn.DelTable(t)
			err = conn.Flush()
		case slices.Contains(iptablesTables, t.Name):
			err = clearTable(conn, t)
		}
		if err != nil {
			return fmt.Errorf("remove the rules of k3s from the table %s: %w", t.Name, err)
		}
	}
	return nil
}

func clearTable(conn *nftables.Conn, of *nftables.Table) error {
	t, handles, err := readTable(conn, of)
	if err != nil {
		return err
	}
	chains, rules := t.ofK3s()
	var changes []func()
	for _, i := range rules {
		changes = append(changes, func() { _ = conn.DelRule(handles[i]) }) // it has a handle
	}
	for _, change := range []func(*nftables.Chain){conn.FlushChain, conn.DelChain} { // they call each other
		for _, name := range chains {
			changes = append(changes, func() { change(&nftables.Chain{Table: of, Name: name}) })
		}
	}
	for some := range slices.Chunk(changes, batch) {
		for _, change := range some {
			change()
		}
		if err := conn.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// readTable returns a table, and for each of its rules what deletes it.
func readTable(conn *nftables.Conn, of *nftables.Table) (t table, handles []*nftables.Rule, err error) {
	chains, err := conn.ListChainsOfTableFamily(of.Family)
	if err != nil {
		return t, nil, err
	}
	for _, c := range chains {
		if c.Table.Name != of.Name {
			continue
		}
		if t.chains = append(t.chains, c.Name); isKubernetes(c.Name) {
			continue
		}
		rules, err := conn.GetRules(of, c)
		if err != nil {
			return t, nil, err
		}
		for _, r := range rules {
			t.rules, handles = append(t.rules, ruleOf(c.Name, r)), append(handles, &nftables.Rule{Table: of, Chain: c, Handle: r.Handle})
		}
	}
	return t, handles, nil
}

func ruleOf(chain string, from *nftables.Rule) rule {
	r := rule{chain: chain}
	r.comment, _ = userdata.GetString(from.UserData, userdata.TypeComment)
	for _, e := range from.Exprs {
		switch e := e.(type) {
		case *expr.Verdict:
			r.target = e.Chain
		case *expr.Match:
			if comment, ok := e.Info.(*xt.Comment); ok {
				r.comment = string(*comment)
			}
		}
	}
	return r
}

package nft

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
)

// PolicyTableName is the name of the table for network policies, which is in the family inet.
const PolicyTableName = "skiff-policy"

func policyTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: PolicyTableName}
}

// PolicyTable applies the decision trees of network policies. Each of their nodes is a chain, which never changes:
// a transaction adds the missing ones, points the pods' addresses to them, and deletes those that are no longer used.
// It is not safe for concurrent use. The caller must close it.
type PolicyTable struct {
	table *nftables.Table
	// conn is nil before the first transaction and after an error. Then the kernel's state is unknown.
	conn *nftables.Conn

	rules  classifier.Ruleset
	chains map[string]*classifier.Chain
	// generation is the comment that identifies the last transaction.
	generation []byte
	// sets counts the sets that were added. Their IDs must be unique in a transaction.
	sets uint32
}

// NewPolicyTable returns a table. Apply creates it in the kernel.
func NewPolicyTable() *PolicyTable { return &PolicyTable{table: policyTable()} }

// Apply changes the rules in one transaction. At first and after an error, it replaces the whole table.
func (t *PolicyTable) Apply(rules classifier.Ruleset) error {
	err := t.apply(rules)
	if err != nil {
		t.Close()
		return fmt.Errorf("update the nftables table %s: %w", PolicyTableName, firstError(err))
	}
	return nil
}

// firstError returns the cause of a failed transaction. The kernel also rejects each later message that depends on it.
func firstError(err error) error {
	var joined interface{ Unwrap() []error }
	for errors.As(err, &joined) {
		err = joined.Unwrap()[0]
	}
	return err
}

func (t *PolicyTable) apply(rules classifier.Ruleset) (err error) {
	fresh := t.conn == nil
	if fresh {
		if t.conn, err = dial(nftables.AsLasting()); err != nil {
			return err
		}
		t.rules, t.chains = classifier.Ruleset{}, nil
		if err := t.addTable(); err != nil {
			return err
		}
	} else if sameRules(t.rules, rules) {
		return nil
	}
	used := map[string]*classifier.Chain{}
	for _, subjects := range rules {
		for _, chain := range subjects {
			if err := t.ensureChain(chain, used); err != nil {
				return err
			}
		}
	}
	if err := t.updateSubjects(rules); err != nil {
		return err
	}
	t.deleteUnused(used)
	t.markGeneration()
	t.rules, t.chains = rules, used
	return t.conn.Flush()
}

func sameRules(a, b classifier.Ruleset) bool {
	for d := range a {
		if len(changedSubjects(a[d], b[d]))+len(changedSubjects(b[d], a[d])) > 0 {
			return false
		}
	}
	return true
}

// changedSubjects returns the addresses in a that have another chain in b, or none.
func changedSubjects(a, b map[netip.Addr]*classifier.Chain) (changed []netip.Addr) {
	for ip, chain := range a {
		if other := b[ip]; other == nil || other.Name != chain.Name {
			changed = append(changed, ip)
		}
	}
	return changed
}

// updateSubjects updates the sets with the pods' addresses.
func (t *PolicyTable) updateSubjects(rules classifier.Ruleset) error {
	var errs []error
	for _, d := range networkpolicy.Directions {
		for _, ip := range changedSubjects(t.rules[d], rules[d]) {
			subjects, self := t.subjectSets(familyOf(ip), d)
			errs = append(errs,
				t.conn.SetDeleteElements(subjects, []nftables.SetElement{{Key: ip.AsSlice()}}),
				t.conn.SetDeleteElements(self, []nftables.SetElement{{Key: hairpinKey(ip)}}))
		}
		for _, ip := range changedSubjects(rules[d], t.rules[d]) {
			subjects, self := t.subjectSets(familyOf(ip), d)
			errs = append(errs,
				t.conn.SetAddElements(subjects, []nftables.SetElement{{Key: ip.AsSlice(), VerdictData: goToChain(rules[d][ip])}}),
				t.conn.SetAddElements(self, []nftables.SetElement{{Key: hairpinKey(ip)}}))
		}
	}
	return errors.Join(errs...)
}

func (t *PolicyTable) generationChain() *nftables.Chain {
	return &nftables.Chain{Table: t.table, Name: "generation"}
}

func (t *PolicyTable) markGeneration() {
	t.generation = userdata.AppendString(nil, userdata.TypeComment, rand.Text())
	t.conn.FlushChain(t.generationChain())
	t.conn.AddRule(&nftables.Rule{Table: t.table, Chain: t.generationChain(), Exprs: verdict(expr.VerdictReturn), UserData: t.generation})
}

// Intact reports whether the kernel has the rules of the last Apply. Firewalls remove all tables when they load their rules, and
// some restore an old copy. If it returns false, the next Apply replaces the table.
func (t *PolicyTable) Intact() bool {
	if t.conn == nil {
		return false
	}
	rules, err := t.conn.GetRules(t.table, t.generationChain())
	if err != nil || len(rules) != 1 || !bytes.Equal(rules[0].UserData, t.generation) {
		t.Close()
	}
	return t.conn != nil
}

// Counters returns the number of packets that have got each verdict. Only the first packet of an allowed connection gets one.
func (t *PolicyTable) Counters() (map[classifier.Verdict]uint64, error) {
	if t.conn == nil {
		return nil, nil
	}
	objects, err := t.conn.GetObjects(t.table)
	if err != nil {
		return nil, fmt.Errorf("read the counters in the nftables table %s: %w", PolicyTableName, err)
	}
	counters := map[classifier.Verdict]uint64{}
	for _, o := range objects {
		if c, ok := o.(*nftables.CounterObj); ok && t.chains[c.Name] != nil && t.chains[c.Name].Verdict != nil {
			counters[*t.chains[c.Name].Verdict] = c.Packets
		}
	}
	return counters, nil
}

// Close closes the connection to the kernel. The rules stay in place.
func (t *PolicyTable) Close() {
	if t.conn != nil {
		_ = t.conn.CloseLasting() // nothing was left to write
		t.conn = nil
	}
}

// DeletePolicies removes the table for network policies. It succeeds if there is none, or no nftables.
func DeletePolicies() error {
	conn, err := dial()
	if err != nil {
		return nil
	}
	if _, err := conn.ListTableOfFamily(PolicyTableName, nftables.TableFamilyINet); err != nil {
		return nil
	}
	conn.DelTable(policyTable())
	if err := conn.Flush(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the nftables table %s: %w", PolicyTableName, err)
	}
	return nil
}

package classifier

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"skiff/internal/protocol/networkpolicy"
)

// subject is a pod of the node with the chains of its namespace's policies. A direction has none unless it is isolated.
type subject struct {
	pod    *networkpolicy.Pod
	chains [2][]*Chain
}

// namespace has the pods of the node that are in one namespace.
type namespace struct {
	name     string
	subjects []subject
	budget   budget
}

// Compile returns the ruleset for the pods of a node. It also returns a policy of each namespace whose policies are too
// complex. These deny all connections of the namespace's pods in the directions that they isolate.
func (c *Classifier) Compile(pods []*networkpolicy.Pod) (rules Ruleset, tooComplex []*networkpolicy.Policy) {
	c.compilations++
	rules = Ruleset{map[netip.Addr]*Chain{}, map[netip.Addr]*Chain{}}
	total := 0
	for _, ns := range c.compileNamespaces(pods) {
		if total += ns.budget.total(); ns.budget.exceeded() || total > nodeBudget {
			c.denyAll(ns)
			tooComplex = append(tooComplex, c.policies[ns.name][0])
		}
		for _, s := range ns.subjects {
			for _, d := range networkpolicy.Directions {
				if chain := c.withClusterPolicies(s, d); chain != nil {
					for _, ip := range s.pod.IPs {
						rules[d][ip] = chain
					}
				}
			}
		}
	}
	maps.DeleteFunc(c.tiers, func(_ string, t *tier) bool { return t.used != c.compilations })
	return rules, tooComplex
}

// compileNamespaces returns the cheapest namespace first, so that expensive ones cannot displace it.
func (c *Classifier) compileNamespaces(pods []*networkpolicy.Pod) []*namespace {
	byName := map[string]*namespace{}
	for _, pod := range pods {
		ns := byName[pod.Namespace]
		if ns == nil {
			ns = &namespace{name: pod.Namespace}
			byName[ns.name] = ns
		}
		if c.exceeded[ns.name] {
			ns.budget.spend(namespaceBudget + 1)
		}
		ns.subjects = append(ns.subjects, c.compileSubject(pod, &ns.budget))
		if ns.budget.exceeded() {
			c.exceeded[ns.name] = true
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *namespace) int {
		return cmp.Or(cmp.Compare(a.budget.total(), b.budget.total()), strings.Compare(a.name, b.name))
	})
}

func (c *Classifier) compileSubject(pod *networkpolicy.Pod, b *budget) subject {
	var selecting [2][]*networkpolicy.Policy
	for _, p := range c.policies[pod.Namespace] {
		if !b.spend(costOf(&p.Subject.Pods)) {
			break
		}
		for _, d := range networkpolicy.Directions {
			if p.Isolates[d] && c.selects(&p.Subject, pod) {
				selecting[d] = append(selecting[d], p)
			}
		}
	}
	s := subject{pod: pod}
	for _, d := range networkpolicy.Directions {
		if len(selecting[d]) == 0 || b.exceeded() {
			continue
		}
		s.chains[d] = append(slices.Clone(c.compileTier(selecting[d], pod, d, b)), denial(selecting[d], d))
		for _, chain := range s.chains[d] {
			if chain != nil {
				b.spend(pathCost * chain.paths * len(pod.IPs))
			}
		}
	}
	return s
}

// denial returns the verdict for connections that none of the policies allows. It belongs to the first one without
// rules, which exists for that purpose, or else to the first one.
func denial(policies []*networkpolicy.Policy, d networkpolicy.Direction) *Chain {
	i := slices.IndexFunc(policies, func(p *networkpolicy.Policy) bool { return len(p.Rules[d]) == 0 })
	return verdictChain(policies[max(i, 0)], d, networkpolicy.Deny)
}

// denyAll isolates all pods of a namespace in the directions that any of its policies isolates.
func (c *Classifier) denyAll(ns *namespace) {
	var chains [2][]*Chain
	for _, p := range c.policies[ns.name] {
		for _, d := range networkpolicy.Directions {
			if p.Isolates[d] && chains[d] == nil {
				chains[d] = []*Chain{verdictChain(p, d, networkpolicy.Deny)}
			}
		}
	}
	for i := range ns.subjects {
		ns.subjects[i].chains = chains
	}
}

// withClusterPolicies returns the complete chain of a pod, nil if no policy applies. Cluster-wide policies come from
// administrators, and have no budget.
func (c *Classifier) withClusterPolicies(s subject, d networkpolicy.Direction) *Chain {
	compile := func(t networkpolicy.Tier) []*Chain {
		var selecting []*networkpolicy.Policy
		for _, p := range c.policies[""] {
			if p.Tier == t && len(p.Rules[d]) > 0 && c.selects(&p.Subject, s.pod) {
				selecting = append(selecting, p)
			}
		}
		return c.compileTier(selecting, s.pod, d, nil)
	}
	rest := s.chains[d]
	if rest == nil {
		rest = compile(networkpolicy.BaselineTier)
	}
	return tiersChain(slices.Concat(compile(networkpolicy.AdminTier), rest)...)
}

package halt

import (
	"slices"
	"strings"
)

// rule is what matters of a rule of iptables.
type rule struct {
	chain, target, comment string
}

// table is a table of iptables, whichever interface of the kernel it uses.
type table struct {
	chains []string
	// rules need not have those in the chains for which isKubernetes is true.
	rules []rule
}

// isKubernetes reports whether a chain belongs to kube-proxy, the kubelet, kube-router or flannel.
func isKubernetes(chain string) bool {
	return strings.HasPrefix(chain, "KUBE-") || strings.HasPrefix(chain, "FLANNEL-")
}

// k3sNetwork is the name of k3s's network in the comments of the plugins of CNI.
const k3sNetwork = "cbr0"

// ofK3s returns the chains of k3s, and the indexes of its rules in other chains. Podman and nerdctl also have chains of CNI.
func (t table) ofK3s() (chains []string, rules []int) {
	cniIsShared := slices.ContainsFunc(t.rules, func(r rule) bool {
		return strings.HasPrefix(r.target, "CNI-") && strings.Contains(r.comment, "name: ") && !strings.Contains(r.comment, k3sNetwork)
	})
	for _, c := range t.chains {
		calledForK3s := func(r rule) bool { return r.target == c && strings.Contains(r.comment, k3sNetwork) }
		forHostPorts := strings.HasPrefix(c, "CNI-HOSTPORT-") || strings.HasPrefix(c, "CNI-DN-")
		if isKubernetes(c) || forHostPorts && !cniIsShared || strings.HasPrefix(c, "CNI-") && slices.ContainsFunc(t.rules, calledForK3s) {
			chains = append(chains, c)
		}
	}
	for i, r := range t.rules {
		commented := strings.HasPrefix(r.comment, "flanneld ") || strings.HasPrefix(strings.ToUpper(r.comment), "KUBE-ROUTER ")
		if !slices.Contains(chains, r.chain) && (commented || slices.Contains(chains, r.target)) {
			rules = append(rules, i)
		}
	}
	return chains, rules
}

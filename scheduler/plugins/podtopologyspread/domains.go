package podtopologyspread

import (
	"maps"

	corev1 "k8s.io/api/core/v1"

	"skiff/scheduler/framework"
)

// domains contains the domains of one constraint, keyed by the value of the topology label.
type domains map[string]domain

// domain contains the number of nodes that count, and of the matching pods on them.
type domain struct{ nodes, pods int }

func (d domains) add(value string, nodes, pods int) {
	if sum := d[value]; sum.nodes+nodes == 0 {
		delete(d, value)
	} else {
		d[value] = domain{sum.nodes + nodes, sum.pods + pods}
	}
}

// least returns the smallest number of pods in any domain. It is 0 if there are fewer than
// minDomains domains.
func (d domains) least(minDomains int) int {
	if len(d) < minDomains {
		return 0
	}
	smallest, found := 0, false
	for _, sum := range d {
		if !found || sum.pods < smallest {
			smallest, found = sum.pods, true
		}
	}
	return smallest
}

// spread contains the domains of each of a pod's constraints.
type spread []domains

// add adds a node to the domains of the constraints that include it and that counted accepts, or
// subtracts it.
func (s *spread) add(constraints []constraint, counted func(*constraint) bool, pod *framework.PodInfo, node *framework.NodeInfo, by int) {
	for len(*s) < len(constraints) {
		*s = append(*s, domains{})
	}
	for i := range constraints {
		if c := &constraints[i]; counted(c) && c.includesNode(pod, node.Node) {
			(*s)[i].add(node.Node.Labels[c.key], by, by*c.countPods(pod.Pod, node))
		}
	}
}

// of returns the domains of a constraint. There are none in a cluster without nodes.
func (s spread) of(constraint int) domains {
	if len(s) == 0 {
		return nil
	}
	return s[constraint]
}

func (s spread) clone() (c spread) {
	for _, d := range s {
		c = append(c, maps.Clone(d))
	}
	return c
}

// spreadKey contains everything about a pod that its spread depends on.
type spreadKey struct {
	namespace    string
	own          bool
	constraints  []constraint
	nodeSelector map[string]string
	nodeAffinity *corev1.NodeAffinity
	tolerations  []corev1.Toleration
}

func newSpreadKey(pod *corev1.Pod, constraints []constraint, own bool) *spreadKey {
	key := &spreadKey{namespace: pod.Namespace, own: own, constraints: constraints, nodeSelector: pod.Spec.NodeSelector, tolerations: pod.Spec.Tolerations}
	if a := pod.Spec.Affinity; a != nil {
		key.nodeAffinity = a.NodeAffinity
	}
	return key
}

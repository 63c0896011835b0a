package interpodaffinity

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// topologySums contains a number for each topology domain, by key. It has only keys and domains
// whose number is not 0.
type topologySums []domainSums

type domainSums struct {
	key string
	// sums is keyed by the value of the topology label.
	sums map[string]int64
}

func (t topologySums) index(key string) int {
	return slices.IndexFunc(t, func(d domainSums) bool { return d.key == key })
}

// add adds n to the node's domain for key, if it has one.
func (t *topologySums) add(node *corev1.Node, key string, n int64) {
	value, ok := node.Labels[key]
	if !ok {
		return
	}
	i := t.index(key)
	if i < 0 {
		i, *t = len(*t), append(*t, domainSums{key, map[string]int64{}})
	}
	sums := (*t)[i].sums
	if sums[value] += n; sums[value] == 0 {
		delete(sums, value)
	}
	if len(sums) == 0 {
		*t = slices.Delete(*t, i, i+1)
	}
}

// get returns the number of one domain.
func (t topologySums) get(key, value string) int64 {
	if i := t.index(key); i >= 0 {
		return t[i].sums[value]
	}
	return 0
}

// total returns the sum over all domains that the node belongs to.
func (t topologySums) total(node *corev1.Node) (n int64) {
	for _, d := range t {
		if value, ok := node.Labels[d.key]; ok {
			n += d.sums[value]
		}
	}
	return n
}

func (t topologySums) clone() topologySums {
	c := slices.Clone(t)
	for i := range c {
		c[i].sums = maps.Clone(c[i].sums)
	}
	return c
}

package framework

import (
	"reflect"
	"slices"
	"weak"
)

// maxSums is the number of workloads whose pods can take turns in the queue and still reuse their
// sums.
const maxSums = 16

// Sums keeps sums over nodes, such as the number of matching pods in each zone, from one cycle to
// the next. Then a plugin only has to look at the nodes that changed in between, instead of at all
// pods of the cluster. The garbage collector frees sums that are not in use.
//
// The zero value is ready to use. Sums is not safe for concurrent use.
type Sums[S any] struct {
	// recent begins with the most recently used sum.
	recent []weak.Pointer[sum[S]]
}

type sum[S any] struct {
	key any
	// nodes are the nodes that value includes.
	nodes []*NodeInfo
	value S
}

// Get returns the sum over nodes, which must be sorted by name. It is valid until the next call.
//
// add adds a node to a sum (by is 1) or subtracts it (-1); the first sum is the zero value of S. key
// must contain everything else that add depends on. Keys are compared with reflect.DeepEqual, and
// must not be modified afterwards.
func (s *Sums[S]) Get(key any, nodes []*NodeInfo, add func(sum *S, node *NodeInfo, by int)) *S {
	found := s.find(key)
	old, now := found.nodes, nodes
	for len(old) > 0 || len(now) > 0 {
		switch {
		case len(old) > 0 && len(now) > 0 && old[0] == now[0]:
			old, now = old[1:], now[1:]
		case len(now) == 0 || len(old) > 0 && old[0].Node.Name <= now[0].Node.Name:
			add(&found.value, old[0], -1)
			old = old[1:]
		default:
			add(&found.value, now[0], 1)
			now = now[1:]
		}
	}
	found.nodes = append(found.nodes[:0], nodes...)
	return &found.value
}

// find returns the sum with this key, or a new one, and marks it as used.
func (s *Sums[S]) find(key any) *sum[S] {
	for i, p := range s.recent {
		if found := p.Value(); found != nil && reflect.DeepEqual(found.key, key) {
			copy(s.recent[1:], s.recent[:i])
			s.recent[0] = p
			return found
		}
	}
	found := &sum[S]{key: key}
	s.recent = slices.Insert(s.recent[:min(len(s.recent), maxSums-1)], 0, weak.Make(found))
	return found
}

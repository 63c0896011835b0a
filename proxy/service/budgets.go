package service

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// NamespaceBudget limits the Cost of all services of a namespace on a node. That is 1,000 ports with three addresses
// and 40 endpoints, 10,000 endpoints with five such ports, or 10,000 services with nine endpoints.
const NamespaceBudget = 150_000

// Budgets divides the budget of each namespace among its services (namespace/name). If it is not enough for all,
// the cheapest ones come first, so that all nodes agree, and one mistake does not displace the others.
// The zero value is empty. It is not safe for concurrent use.
type Budgets struct {
	namespaces map[string]*account
	changed    map[string]bool
}

type account struct {
	costs map[string]int
	total int64
	// short has what is left for the services that get less than they cost.
	short map[string]int
}

// Set records the cost of a service, 0 if it does not exist. It takes effect with Settle.
func (b *Budgets) Set(key string, cost int) {
	namespace, _, _ := strings.Cut(key, "/")
	if b.namespaces == nil {
		b.namespaces, b.changed = map[string]*account{}, map[string]bool{}
	}
	a := b.namespaces[namespace]
	if a == nil {
		a = &account{costs: map[string]int{}}
		b.namespaces[namespace] = a
	}
	a.total += int64(cost - a.costs[key])
	if a.costs[key] = cost; cost == 0 {
		delete(a.costs, key)
	}
	b.changed[namespace] = true
}

// Settle divides the budgets again, and returns the services that get more or less than before.
func (b *Budgets) Settle() (keys []string) {
	for namespace := range b.changed {
		a := b.namespaces[namespace]
		before := a.short
		a.short = a.divide()
		for key := range before {
			if _, still := a.short[key]; !still {
				keys = append(keys, key)
			}
		}
		for key, left := range a.short {
			if was, ok := before[key]; !ok || was != left {
				keys = append(keys, key)
			}
		}
		if len(a.costs) == 0 {
			delete(b.namespaces, namespace)
		}
	}
	clear(b.changed)
	return keys
}

func (a *account) divide() (short map[string]int) {
	if a.total <= NamespaceBudget {
		return nil
	}
	short, left := map[string]int{}, NamespaceBudget
	cheaper := func(one, other string) int { return cmp.Or(a.costs[one]-a.costs[other], strings.Compare(one, other)) }
	for _, key := range slices.SortedFunc(maps.Keys(a.costs), cheaper) {
		if a.costs[key] > left {
			short[key] = left
		}
		left = max(0, left-a.costs[key])
	}
	return short
}

// Of returns the budget of a service.
func (b *Budgets) Of(key string) int {
	namespace, _, _ := strings.Cut(key, "/")
	a := b.namespaces[namespace]
	if a == nil {
		return 0
	}
	if left, ok := a.short[key]; ok {
		return left
	}
	return a.costs[key]
}

package dynamicresources

import (
	"maps"
	"time"
)

// The search for devices can take exponential time, and no other pod is scheduled meanwhile. Upstream
// limits each search to ten seconds, so a few pods that are retried for ever take all of the scheduler's
// time. Here, the searches of a namespace share these seconds.
const (
	maxBudget = 10 * time.Second
	// refillFactor is how much longer it takes to earn time than to spend it.
	refillFactor = 10
	// freeTime is granted to each search on a node in addition. Usual ones need a fraction of it.
	freeTime = 50 * time.Millisecond
)

// budgets has the time at which a namespace's budget is full again. Its zero value is ready to use.
type budgets map[string]time.Time

// limit returns how long a search may take.
func (b budgets) limit(namespace string, now time.Time) time.Duration {
	spent := max(b[namespace].Sub(now), 0) / refillFactor
	return freeTime + max(maxBudget-spent, 0)
}

// charge records a search.
func (b *budgets) charge(namespace string, begin, end time.Time) {
	cost := min(end.Sub(begin)-freeTime, maxBudget)
	if cost <= 0 {
		return
	}
	if *b == nil {
		*b = budgets{}
	}
	maps.DeleteFunc(*b, func(_ string, full time.Time) bool { return !full.After(end) })
	debt := max((*b)[namespace].Sub(end), 0) + cost*refillFactor
	(*b)[namespace] = end.Add(min(debt, maxBudget*refillFactor))
}

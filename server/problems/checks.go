package problems

import (
	"cmp"
	"context"
	"sync"
	"time"

	"skiff/internal/protocol/health"
	"skiff/server/problems/rules"
)

// checkTimeout bounds a check. It leaves time for one that asks a node in vain.
const checkTimeout = 5 * time.Second

// Check asks a component for its problems. That costs more than a rule, so the result is used for a while.
type Check struct {
	// What it checks, in the plural.
	What string
	// Keys are prefixes in the store. A change there makes it run early.
	Keys []string
	Run  func(context.Context) (health.Result, error)

	last      health.Result
	err       error
	ran       time.Time
	revisions int64
}

func (e *Engine) runChecks(ctx context.Context, c *rules.Cluster, all bool) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var running sync.WaitGroup
	for _, check := range e.Checks {
		var revisions int64
		for _, prefix := range check.Keys {
			_ = eachKey(ctx, e.Raw, prefix, func(_ string, revision int64) { revisions += revision }) // then it runs
		}
		if all || check.isDue(revisions) {
			running.Go(func() { check.run(ctx, revisions) })
		}
	}
	running.Wait()
	for _, check := range e.Checks {
		c.Checked, c.Summary = append(c.Checked, check.last.Problems...), cmp.Or(c.Summary, check.last.Summary)
		if check.err != nil {
			c.Checked = append(c.Checked, checkFailed(check.What, check.err))
		}
	}
}

func (c *Check) isDue(revisions int64) bool {
	age, troubled := time.Since(c.ran), c.err != nil || len(c.last.Problems) > 0
	return age >= c.last.Pause && (age >= c.last.Period || revisions != c.revisions || troubled && age > period*3/2)
}

// run keeps the last problems after an error, because nothing says that they are over.
func (c *Check) run(ctx context.Context, revisions int64) {
	c.ran, c.revisions = time.Now(), revisions
	result, err := c.Run(ctx)
	if c.err = err; err == nil {
		c.last = result
	}
}

func checkFailed(what string, err error) health.Problem {
	return health.Warning.Problem("CheckFailed", "the cluster's "+what+" cannot be checked", "try again, and see the leader's log").Quoting(err.Error()).Of(what)
}

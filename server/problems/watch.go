package problems

import (
	"context"
	"slices"
	"time"

	"skiff/internal/chans"
	"skiff/internal/protocol/health"
	"skiff/store"
	"skiff/store/records"
)

// Notifier gets all problems that last, by their IDs, after each report. It must not keep the map.
type Notifier = func(context.Context, map[string]health.Problem)

func (e *Engine) lasting() records.Table[health.Problem] {
	return records.Table[health.Problem]{Store: e.Raw, Prefix: prefix + "lasting/"}
}

// Lead watches the cluster until ctx ends. The next leader continues from what it has stored.
func (e *Engine) Lead(ctx context.Context, notify Notifier) {
	e.leading.Store(true)
	defer e.leading.Store(false)
	lasting, _ := e.lasting().Load(ctx) // then they are announced again
	t := newTracker(lasting, e.Record)
	for n := 1; chans.Sleep(ctx, period); n++ {
		r := e.report(ctx, query{maxAge: time.Second, own: true})
		if ctx.Err() != nil {
			return
		}
		t.update(r, r.Unknown || e.Box().Rebooting)
		notify(ctx, t.lasting)
		_ = e.lasting().Replace(ctx, t.lasting) // or the next time; a full disk must not keep anybody from being told
		if n%60 == 0 && !r.Unknown {
			e.forgetBoxes(ctx)
		}
	}
}

// WatchQuorum does the same for the one problem that no leader can tell, until ctx ends. Of the servers that reach each
// other, the first one speaks. It also says when the problem is over.
func (e *Engine) WatchQuorum(ctx context.Context, notify Notifier) {
	t, spoken := newTracker(map[string]health.Problem{}, e.Record), false
	for chans.Sleep(ctx, chans.UntilTick(period)) {
		var r health.Report
		if !e.leading.Load() && e.speaksWithoutLeader(ctx, len(t.lasting) > 0) {
			if all := e.report(ctx, query{maxAge: time.Second}); all.Unknown {
				r.Problems = keep(all.Problems, func(p health.Problem) bool { return p.Subject.Name == "" })
			}
		}
		if t.update(&r, false); spoken || len(t.lasting) > 0 {
			spoken = true
			notify(ctx, t.lasting)
		}
	}
}

func (e *Engine) speaksWithoutLeader(ctx context.Context, hasBegun bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return !slices.ContainsFunc(e.Servers(ctx), func(s store.Server) bool {
		return s.Leader || !hasBegun && s.Reachable && !s.Witness && s.ID < e.Self
	})
}

package helm

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"sync"
	"time"

	"skiff/internal/protocol/helmchart"
	"skiff/server/controllers/reconcile"
)

const (
	// The time between attempts doubles from minRetry to maxRetry.
	minRetry = 2 * time.Second
	maxRetry = 5 * time.Minute
	// defaultBackOffLimit is that of k3s.
	defaultBackOffLimit = 1000
)

// failures has a failure for the key of each chart whose last attempt has failed. The queue's own backoff
// would not do, because each attempt changes the status and the release, which triggers the next one.
type failures struct{ sync.Map }

type failure struct {
	// request identifies what was tried, and left is the revision after that.
	request [sha256.Size]byte
	left    revision
	count   int32
	// next is the time of the next attempt, zero if there is none.
	next time.Time
}

func identify(chart *helmchart.Chart, request helmchart.Request) [sha256.Size]byte {
	text, _ := json.Marshal([]any{chart.UID, chart.Generation, request}) // plain data
	return sha256.Sum256(text)
}

func (f *failures) of(chart *helmchart.Chart) failure {
	value, _ := f.Load(reconcile.Key(chart))
	last, _ := value.(failure)
	return last
}

// add records a failure, and returns the time until the next attempt, 0 if there is none.
func (f *failures) add(chart *helmchart.Chart, request helmchart.Request, left revision) (wait time.Duration) {
	now := failure{request: identify(chart, request), left: left}
	if before := f.of(chart); before.request == now.request {
		now.count = before.count + 1
	}
	if now.count < *cmp.Or(chart.Spec.BackOffLimit, new(int32(defaultBackOffLimit))) || request.Uninstall != nil {
		wait = min(minRetry<<min(now.count, 16), maxRetry)
		now.next = time.Now().Add(wait)
	}
	f.Store(reconcile.Key(chart), now)
	return wait
}

// wait reports whether it is too early to repeat a failed request, and for how long; 0 means for ever.
func (f *failures) wait(chart *helmchart.Chart, request helmchart.Request, last revision) (time.Duration, bool) {
	before := f.of(chart)
	if before.request != identify(chart, request) || before.left != last {
		return 0, false
	}
	wait := time.Until(before.next)
	return max(wait, 0), wait > 0 || before.next.IsZero()
}

// hasLeft reports whether a revision is the result of the last failure.
func (f *failures) hasLeft(chart *helmchart.Chart, last revision) bool {
	return f.of(chart).left == last
}

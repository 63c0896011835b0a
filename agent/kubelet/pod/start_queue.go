package pod

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/ptr"
)

const (
	// busyTime is how long a start counts against the CPUs. One that takes longer probably waits for something else: a file
	// server, a CNI plugin's daemon, or its own CPU limit.
	busyTime = time.Second
	// longestTurn is how long it counts against memory and disk, so that a start that hangs does not prevent all others.
	longestTurn = 30 * time.Second
	// startsPerCPU is the number above which more starts at once are no faster.
	startsPerCPU = 4
)

// startQueue lets as many sandboxes and containers start at once as the box can bear, at least one. Pods with a higher priority
// come first. Then namespaces take turns, so that none can starve the others, and within one, a pod runs before the next is begun.
type startQueue struct {
	// hasRoom is Config.CanStart.
	hasRoom func(running int) bool

	mu               sync.Mutex
	waiting, running []*turn
	recheck          *time.Timer
	// served has the number of each namespace's last turn, since the queue was empty.
	served map[string]int
	turns  int
}

// place determines the order in a startQueue.
type place struct {
	priority  int32
	namespace string
	seen      time.Time
}

// place returns that of the pod's next start. Restarts queue up again.
func (w *worker) place(restart bool) place {
	at := place{ptr.Deref(w.pod.Spec.Priority, 0), w.pod.Namespace, w.seen}
	if restart {
		at.seen = time.Now()
	}
	return at
}

type turn struct {
	place
	begun chan struct{}
	since time.Time
}

// wait returns when it is the caller's turn, which ends with the first call of done.
func (q *startQueue) wait(ctx context.Context, at place) (done func(), err error) {
	t := &turn{place: at, begun: make(chan struct{})}
	done = func() {
		is := func(other *turn) bool { return other == t }
		q.update(func() { q.waiting, q.running = slices.DeleteFunc(q.waiting, is), slices.DeleteFunc(q.running, is) })
	}
	q.update(func() { q.waiting = append(q.waiting, t) })
	select {
	case <-t.begun:
		return done, nil
	case <-ctx.Done():
		done()
		return nil, ctx.Err()
	}
}

// update changes the queue, and begins the turns for which there is room then.
func (q *startQueue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting)+len(q.running) == 0 {
		q.served, q.turns = map[string]int{}, 0
	}
	change()
	q.running = slices.DeleteFunc(q.running, func(t *turn) bool { return time.Since(t.since) >= longestTurn })
	for len(q.waiting) > 0 && q.admits() {
		slices.SortStableFunc(q.waiting, func(a, b *turn) int {
			return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(q.served[a.namespace], q.served[b.namespace]), a.seen.Compare(b.seen))
		})
		t := q.waiting[0]
		q.turns++
		q.served[t.namespace] = q.turns
		t.since, q.waiting, q.running = time.Now(), q.waiting[1:], append(q.running, t)
		close(t.begun)
	}
	if len(q.waiting) > 0 && q.recheck == nil {
		q.recheck = time.AfterFunc(busyTime, func() { q.update(func() { q.recheck = nil }) })
	}
}

func (q *startQueue) admits() bool {
	n, most := len(q.running), startsPerCPU*runtime.NumCPU()
	if n >= most && time.Since(q.running[n-most].since) < busyTime {
		return false
	}
	return n == 0 || q.hasRoom == nil || q.hasRoom(n)
}

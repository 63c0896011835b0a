package reconcile

import (
	"container/heap"
	"strings"
	"sync"
	"time"

	"skiff/internal/host/wallclock"
)

// Backoff after a failed reconcile. It doubles with each failure.
const (
	baseRetryDelay = 5 * time.Millisecond
	maxRetryDelay  = 5 * time.Minute
)

// queue is a deduplicating work queue. It calls process in up to max goroutines, which exist only
// while there are keys to process. client-go's workqueue, in contrast, permanently needs two
// goroutines and a ticker per queue.
//
// The keys of one namespace never use all workers, unless there is only one, so that a tenant's
// expensive or numerous objects do not block those of others.
type queue struct {
	process func(key string)
	max     int

	mu         sync.Mutex
	fifo       []string
	dirty      map[string]time.Time // keys that are in fifo, or that must be queued again after processing; since when
	processing map[string]time.Time // keys that are being processed; since when
	busy       map[string]int       // workers by the namespace of their key
	parked     map[string][]string  // keys that wait until their namespace uses fewer workers
	delayed    delayHeap
	byKey      map[string]*delay
	failures   map[string]int
	timer      *time.Timer
	timerAt    time.Time
	workers    int
	started    bool
	closed     bool
	metrics    queueMetrics
	wg         sync.WaitGroup
	// ignoreClock ends the calls of clockJumped.
	ignoreClock func()
}

func newQueue(max int, process func(string)) *queue {
	q := &queue{
		max: max, process: process,
		dirty: map[string]time.Time{}, processing: map[string]time.Time{},
		busy: map[string]int{}, parked: map[string][]string{},
		byKey: map[string]*delay{}, failures: map[string]int{}, metrics: newQueueMetrics(),
	}
	q.ignoreClock = wallclock.OnJump(q.clockJumped)
	return q
}

// start starts workers, including for the keys that were already added.
func (q *queue) start() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.started = true
	for range min(q.max, len(q.fifo)) {
		q.spawn()
	}
}

// shutDown drops all waiting keys and waits for active workers.
func (q *queue) shutDown() {
	q.ignoreClock()
	q.mu.Lock()
	q.closed = true
	q.fifo, q.parked = nil, nil
	if q.timer != nil {
		q.timer.Stop()
	}
	q.mu.Unlock()
	q.wg.Wait()
}

func (q *queue) add(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addLocked(key)
}

func (q *queue) addLocked(key string) {
	if _, waits := q.dirty[key]; waits || q.closed {
		return
	}
	q.dirty[key] = time.Now()
	q.metrics.adds++
	if _, runs := q.processing[key]; runs {
		return // done queues it again
	}
	q.fifo = append(q.fifo, key)
	q.spawn()
}

// addAfter queues key after d, unless it is already scheduled earlier.
func (q *queue) addAfter(key string, d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	at := time.Now().Add(d)
	if e := q.byKey[key]; e != nil {
		if !at.Before(e.at) {
			return
		}
		e.at = at
		heap.Fix(&q.delayed, e.index)
	} else {
		e := &delay{key: key, at: at}
		q.byKey[key] = e
		heap.Push(&q.delayed, e)
	}
	q.armTimer()
}

// retry queues key after its backoff and returns the backoff.
func (q *queue) retry(key string) time.Duration {
	q.mu.Lock()
	n := q.failures[key]
	q.failures[key] = n + 1
	q.metrics.retries++
	q.mu.Unlock()
	d := maxRetryDelay
	if n < 16 {
		d = min(baseRetryDelay<<n, maxRetryDelay)
	}
	q.addAfter(key, d)
	return d
}

func (q *queue) forget(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.failures, key)
}

// spawn starts a worker if necessary and allowed.
func (q *queue) spawn() {
	if q.started && !q.closed && q.workers < q.max && q.workers-len(q.processing) < len(q.fifo) {
		q.workers++
		q.wg.Go(q.work)
	}
}

func (q *queue) work() {
	for {
		key, ok := q.next()
		if !ok {
			return
		}
		q.process(key)
		q.done(key)
	}
}

func (q *queue) next() (string, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.fifo) > 0 && !q.closed {
		key := q.fifo[0]
		q.fifo = q.fifo[1:]
		if q.begin(key) {
			return key, true
		}
	}
	q.workers--
	q.fifo = nil // release the memory after a burst
	return "", false
}

// begin marks the key as being processed. If its namespace uses too many workers, it parks the key
// and returns false.
func (q *queue) begin(key string) bool {
	if ns := namespaceOf(key); ns != "" {
		if q.busy[ns] >= max(q.max-1, 1) {
			q.parked[ns] = append(q.parked[ns], key)
			return false
		}
		q.busy[ns]++
	}
	now := time.Now()
	q.metrics.waited.Observe(now.Sub(q.dirty[key]))
	delete(q.dirty, key)
	q.processing[key] = now
	if e := q.byKey[key]; e != nil { // this reconcile replaces the scheduled one
		heap.Remove(&q.delayed, e.index)
		delete(q.byKey, key)
	}
	return true
}

// namespaceOf returns the namespace of a key, or "" if it has none. Some controllers mark keys with a
// prefix that ends in an exclamation mark, which no namespace contains.
func namespaceOf(key string) string {
	ns, _, ok := strings.Cut(key, "/")
	if !ok {
		return ""
	}
	return ns[strings.LastIndexByte(ns, '!')+1:]
}

func (q *queue) done(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.metrics.worked.Observe(time.Since(q.processing[key]))
	delete(q.processing, key)
	q.release(namespaceOf(key))
	if _, again := q.dirty[key]; again {
		q.fifo = append(q.fifo, key)
		q.spawn()
	}
}

// release returns a worker of the namespace, and queues the key that has been parked for longest, after
// the waiting keys of other namespaces.
func (q *queue) release(ns string) {
	if ns == "" {
		return
	}
	if q.busy[ns]--; q.busy[ns] == 0 {
		delete(q.busy, ns)
	}
	parked := q.parked[ns]
	if len(parked) == 0 {
		return
	}
	q.fifo = append(q.fifo, parked[0])
	if q.parked[ns] = parked[1:]; len(parked) == 1 {
		delete(q.parked, ns)
	}
}

// depth returns the number of waiting keys.
func (q *queue) depth() int {
	n := len(q.fifo)
	for _, keys := range q.parked {
		n += len(keys)
	}
	return n
}

// armTimer sets the timer to the earliest delayed key.
func (q *queue) armTimer() {
	if len(q.delayed) == 0 || q.closed {
		return
	}
	at := q.delayed[0].at
	if q.timer != nil {
		if !q.timerAt.After(at) && !q.timerAt.IsZero() {
			return // the timer fires earlier and is then set again
		}
		q.timer.Stop()
	}
	q.timerAt = at
	q.timer = time.AfterFunc(time.Until(at), q.addDue)
}

// addDue queues the delayed keys that are due.
func (q *queue) addDue() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.timerAt = time.Time{}
	now := time.Now()
	for len(q.delayed) > 0 && !q.delayed[0].at.After(now) {
		e := heap.Pop(&q.delayed).(*delay)
		delete(q.byKey, e.key)
		q.addLocked(e.key)
	}
	q.armTimer()
}

// clockJumped queues all delayed keys. Most of them wait for a time of the wall clock, such as the next
// run of a CronJob.
func (q *queue) clockJumped() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.delayed {
		q.addLocked(e.key)
	}
	q.delayed = nil
	clear(q.byKey)
}

type delay struct {
	key   string
	at    time.Time
	index int
}

type delayHeap []*delay

func (d delayHeap) Len() int           { return len(d) }
func (d delayHeap) Less(i, j int) bool { return d[i].at.Before(d[j].at) }
func (d delayHeap) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].index, d[j].index = i, j
}

func (d *delayHeap) Push(x any) {
	e := x.(*delay)
	e.index = len(*d)
	*d = append(*d, e)
}

func (d *delayHeap) Pop() any {
	old := *d
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*d = old[:len(old)-1]
	return e
}

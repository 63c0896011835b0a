package audit

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/apis/audit"
)

// queue sends events in batches, independently of requests. It has a goroutine only while it sends.
type queue struct {
	// name is the backend's name in metrics and log messages.
	name string
	// legacy selects the text format instead of JSON.
	legacy bool
	// send sends a batch and returns how many of its events were sent. After an error, the others
	// are sent again.
	send func(ctx context.Context, batch [][]byte) (int, error)
	// wait is the maximum delay of an event. A batch is sent earlier if it is full.
	wait  time.Duration
	batch int
	// retry is the delay after the first error. It doubles with each further error, up to maxRetry.
	retry time.Duration
	// maxEvents and maxBytes limit the waiting events.
	maxEvents, maxBytes int

	mu      sync.Mutex
	pending [][]byte
	bytes   int
	timer   *time.Timer // nil if no events wait
	sending bool
	failing time.Duration // the current retry delay, 0 if the last attempt succeeded
	closed  bool
	idle    *sync.Cond // signals the end of sending
	dropped int        // since the last log message
	lost    uint64     // since the start
}

const (
	maxRetry = time.Minute
	// sendTimeout is the timeout of a batch.
	sendTimeout = 30 * time.Second
)

// start initializes a queue.
func (q *queue) start() *queue {
	q.idle = sync.NewCond(&q.mu)
	return q
}

// add appends an event to the queue. It drops the event if the queue is full. line is the result of
// encode, or nil.
func (q *queue) add(ev *audit.Event, line []byte) {
	var err error
	if q.legacy {
		line, err = legacy(ev)
	} else if line == nil {
		line, err = encode(ev)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		q.lost++
		slog.Error("cannot encode an audit event, it is lost", "backend", q.name, "request", ev.AuditID, "err", err)
		return
	}
	if q.closed || len(q.pending) >= q.maxEvents || q.bytes+len(line) > q.maxBytes {
		q.lost++
		q.dropped++
		if q.dropped == 1 && !q.closed {
			slog.Error("audit queue is full, events are lost", "backend", q.name, "waiting", len(q.pending))
		}
		return
	}
	q.pending = append(q.pending, line)
	q.bytes += len(line)
	switch {
	case q.sending:
	case q.timer == nil:
		q.timer = time.AfterFunc(q.wait, q.run)
	case len(q.pending) == q.batch && q.failing == 0:
		q.timer.Reset(0)
	}
}

// isHalfEmpty reports whether at least half of the queue's room is left.
func (q *queue) isHalfEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending) < q.maxEvents/2 && q.bytes < q.maxBytes/2
}

// run sends all waiting events until an error occurs.
func (q *queue) run() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sending || q.closed {
		return
	}
	q.sending = true
	err := q.flush(context.Background())
	q.sending, q.timer = false, nil
	if err != nil {
		q.failing = min(max(2*q.failing, q.retry), maxRetry)
	}
	if len(q.pending) > 0 && !q.closed {
		q.timer = time.AfterFunc(max(q.failing, 0), q.run)
	}
	q.idle.Broadcast()
}

// flush sends batches until the queue is empty. The caller holds the lock, which is released while
// a batch is sent.
func (q *queue) flush(ctx context.Context) error {
	for len(q.pending) > 0 && ctx.Err() == nil {
		batch := q.pending[:min(q.batch, len(q.pending))]
		q.mu.Unlock()
		sending, cancel := context.WithTimeout(ctx, sendTimeout)
		n, err := q.send(sending, batch)
		cancel()
		q.mu.Lock()
		for _, line := range batch[:n] {
			q.bytes -= len(line)
		}
		clear(batch[:n])
		q.pending = q.pending[n:]
		if err != nil {
			if q.failing == 0 {
				slog.Error("cannot write audit events, retrying", "backend", q.name, "err", err)
			}
			return err
		}
		q.recover()
	}
	if len(q.pending) == 0 {
		q.pending = nil // release the memory of a burst
	}
	return ctx.Err()
}

// recover logs that writing works again, and resets the counts.
func (q *queue) recover() {
	if q.failing > 0 || q.dropped > 0 {
		slog.Info("audit events are being written again", "backend", q.name, "lost", q.dropped)
	}
	q.failing, q.dropped = 0, 0
}

// close sends all waiting events unless ctx ends first.
func (q *queue) close(ctx context.Context) {
	stop := context.AfterFunc(ctx, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.idle.Broadcast()
	})
	defer stop()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	if q.timer != nil {
		q.timer.Stop()
	}
	for q.sending && ctx.Err() == nil {
		q.idle.Wait()
	}
	if !q.sending {
		_ = q.flush(ctx) // flush has logged the error
	}
	if n := len(q.pending); n > 0 {
		slog.Error("audit events are lost, the server is stopping", "backend", q.name, "events", n)
	}
}

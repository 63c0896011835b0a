package flowcontrol

import (
	"cmp"
	"math"
	"slices"
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apiserver/pkg/util/shufflesharding"
	"k8s.io/utils/ptr"
)

// estimatedDuration is the assumed duration of a running request.
const estimatedDuration = 3 * time.Millisecond

// level is the state of a priority level. The controller's lock guards it.
type level struct {
	name   string
	exempt bool
	// nominal is the number of seats from the level's shares. lower is the number of seats that the
	// level never lends. upper is the maximum number of seats, including borrowed ones.
	nominal, lower, upper int
	// maxSeats is the maximum number of seats for one request.
	maxSeats int

	// inUse is the number of seats that requests use now.
	inUse int
	// dealer assigns queues to flows, nil if the level has no queues. length is the maximum length
	// of a queue.
	dealer *shufflesharding.Dealer
	length int
	// queues are the queues with waiting or running requests, by number.
	queues  map[int]*queue
	waiting int
	// served is the level's virtual time in seat-seconds: the virtual start time of the last request
	// that was started.
	served float64
}

// queue is a queue of requests. Each flow uses a few of a level's queues.
type queue struct {
	number  int
	waiting []*Request
	// inUse is the number of seats that the queue's running requests use.
	inUse int
	// next is the virtual start time of the queue's next request, in seat-seconds. It grows with
	// the seat time that the queue's requests have used.
	next float64
}

// configure applies the spec of a priority level. perShare is the number of seats per share. It
// reports whether the configuration of the queues changed.
func (l *level) configure(spec *flowcontrolv1.PriorityLevelConfigurationSpec, perShare float64, total int) (changed bool) {
	exempt, dealer, length := l.exempt, l.dealer, l.length
	var shares, lendable int32
	upper := total
	hand := 1
	l.exempt, l.dealer, l.length = spec.Limited == nil, nil, 0
	if e := spec.Exempt; e != nil {
		shares, lendable = ptr.Deref(e.NominalConcurrencyShares, 0), ptr.Deref(e.LendablePercent, 0)
	}
	if limited := spec.Limited; limited != nil {
		shares, lendable = ptr.Deref(limited.NominalConcurrencyShares, 0), ptr.Deref(limited.LendablePercent, 0)
		if q := limited.LimitResponse.Queuing; q != nil {
			l.dealer, _ = shufflesharding.NewDealer(int(q.Queues), int(q.HandSize)) // validated
			l.length, hand = int(q.QueueLengthLimit), int(q.HandSize)
		}
	}
	l.nominal = int(math.Ceil(perShare * float64(shares)))
	l.lower = max(min(1, l.nominal), l.nominal-percent(l.nominal, lendable)) // at least one seat, despite rounding
	if spec.Limited != nil && spec.Limited.BorrowingLimitPercent != nil {
		upper = percent(l.nominal, *spec.Limited.BorrowingLimitPercent)
	}
	l.upper = l.nominal + upper
	// Limit the seats of a single request, so that it does not block the other flows.
	l.maxSeats = max(1, min(percent(l.nominal, 15), l.nominal/hand))
	same := dealer == l.dealer || dealer != nil && l.dealer != nil && *dealer == *l.dealer
	return exempt != l.exempt || length != l.length || !same
}

func percent(of int, p int32) int { return int(math.Round(float64(of) * float64(p) / 100)) }

// reserved returns the number of seats that are not available to other levels.
func (l *level) reserved() int { return max(l.inUse, l.lower) }

// load returns the used part of the nominal seats. The level with the lowest load is served first.
func (l *level) load() float64 { return float64(l.inUse) / float64(max(1, l.nominal)) }

// queueFor returns the shortest of a flow's queues, or nil if it is full.
func (l *level) queueFor(flow uint64) *queue {
	var best *queue
	least := math.MaxInt
	l.dealer.Deal(flow, func(number int) {
		length := 0
		q := l.queues[number]
		if q != nil {
			length = len(q.waiting) + q.inUse
		}
		if length < least {
			least = length
			if best = q; q == nil {
				best = &queue{number: number}
			}
		}
	})
	if len(best.waiting) >= l.length {
		return nil
	}
	return best
}

// add appends a request to a queue.
func (l *level) add(q *queue, r *Request) {
	l.join(q)
	q.waiting = append(q.waiting, r)
	l.waiting++
}

// join adds a queue to the active ones. A new queue starts at the level's virtual time, so that it
// has neither credit nor debt from before.
func (l *level) join(q *queue) {
	if l.queues[q.number] == nil {
		if l.queues == nil {
			l.queues = map[int]*queue{}
		}
		l.queues[q.number] = q
		q.next = max(q.next, l.served)
	}
}

// first returns the queue whose request starts next, nil if no request waits.
func (l *level) first() (best *queue) {
	if l.waiting == 0 {
		return nil
	}
	for _, q := range l.queues {
		if len(q.waiting) > 0 && (best == nil || q.before(best)) {
			best = q
		}
	}
	return best
}

// before reports whether q is served before other: the queue that has used less seat time comes
// first, then the one that uses fewer seats now.
func (q *queue) before(other *queue) bool {
	return cmp.Or(cmp.Compare(q.next, other.next), cmp.Compare(q.inUse, other.inUse), cmp.Compare(q.number, other.number)) < 0
}

// take assigns seats to a request of the queue.
func (l *level) take(q *queue, seats int) {
	l.inUse += seats
	if q != nil {
		l.join(q)
		q.inUse += seats
		l.served = max(l.served, q.next)
		q.next += float64(seats) * estimatedDuration.Seconds()
	}
}

// give returns seats that a request used for a time.
func (l *level) give(q *queue, seats int, used time.Duration) {
	l.inUse -= seats
	if q != nil {
		q.inUse -= seats
		q.next += float64(seats) * (used - estimatedDuration).Seconds()
		l.tidy(q)
	}
}

// pop removes the first request from its queue.
func (l *level) pop(q *queue) {
	q.waiting[0] = nil
	q.waiting = q.waiting[1:]
	l.waiting--
}

// remove removes a request from its queue, and reports whether it was there.
func (l *level) remove(q *queue, r *Request) bool {
	for i, other := range q.waiting {
		if other == r {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			l.waiting--
			l.tidy(q)
			return true
		}
	}
	return false
}

func (l *level) tidy(q *queue) {
	if len(q.waiting) == 0 && q.inUse == 0 && l.queues[q.number] == q {
		delete(l.queues, q.number)
	}
}

package notify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"skiff/internal/protocol/health"
	"skiff/store/records"
)

// failing is the name of the problem of a target. Only the others are told about it.
const failing = "NotificationFailing"

const heartbeatPeriod = 55 * time.Second

// notifier tells the targets of all servers about one list of problems.
type notifier struct {
	*Service
	// leads makes it keep its outboxes in the store, for the next leader, and send heartbeats.
	leads    bool
	attempts sync.WaitGroup

	mu       sync.Mutex
	outboxes map[string]*outbox
	// pinged is the time of the last heartbeats, and deaf has their errors by URL.
	pinged time.Time
	deaf   map[string]error
}

// Run calls watch with the function that takes the problems that last. That does not wait for any target.
func (s *Service) Run(ctx context.Context, leads bool, watch func(context.Context, func(context.Context, map[string]health.Problem))) {
	n := &notifier{Service: s, leads: leads, deaf: map[string]error{}}
	if leads {
		s.leader.Store(n)
		defer s.leader.CompareAndSwap(n, nil)
	}
	watch(ctx, n.update)
	n.attempts.Wait()
}

func (n *notifier) table() records.Table[entry] {
	return records.Table[entry]{Store: n.Store, Prefix: prefix + "outboxes/"}
}

func (n *notifier) update(ctx context.Context, lasting map[string]health.Problem) {
	all := n.options(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	before, silenced := n.outboxes, n.silenced(ctx)
	n.outboxes = map[string]*outbox{}
	for _, text := range all.URLs {
		o := before[text]
		if o == nil {
			o = n.open(ctx, parseTarget(text))
		}
		n.outboxes[text] = o
		o.update(lasting, silenced)
		if due := o.next(); due != nil {
			n.attempts.Go(func() {
				o.done(due, o.target.Send(ctx, n.compose(due)))
				n.mu.Lock()
				defer n.mu.Unlock()
				n.save(ctx)
			})
		}
	}
	if n.save(ctx); n.leads && time.Since(n.pinged) > heartbeatPeriod {
		n.ping(ctx, all.Heartbeats)
	}
}

func (n *notifier) open(ctx context.Context, t *Target) *outbox {
	entries, table := map[string]entry{}, n.table()
	if table.Prefix += t.id + "/"; n.leads {
		entries, _ = table.Load(ctx) // then it is told again
	}
	return newOutbox(t, entries)
}

func (n *notifier) save(ctx context.Context) {
	all := map[string]entry{}
	for _, o := range n.outboxes {
		entries, _ := o.state()
		for id, e := range entries {
			all[o.target.id+"/"+id] = e
		}
	}
	if n.leads {
		_ = n.table().Replace(ctx, all) // or the next time; messages do not depend on the disk
	}
}

func (n *notifier) ping(ctx context.Context, urls []string) {
	n.pinged = time.Now()
	maps.DeleteFunc(n.deaf, func(text string, _ error) bool { return !slices.Contains(urls, text) })
	for _, text := range urls {
		n.attempts.Go(func() {
			err := parseTarget(text).Ping(ctx)
			n.mu.Lock()
			defer n.mu.Unlock()
			n.deaf[text] = err
		})
	}
}

// Check returns the problems of the targets, if this server leads.
func (s *Service) Check(ctx context.Context) (r health.Result, _ error) {
	if n := s.leader.Load(); n != nil {
		r.Problems = append(n.problems(), s.checkOrphans(ctx)...)
	}
	return r, nil
}

func (n *notifier) problems() (list []health.Problem) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, o := range n.outboxes {
		if _, err := o.state(); err != nil {
			list = append(list, health.Warning.Problem(failing, fmt.Sprintf("notifications cannot be sent to %s: %v", o.target, err),
				"they are kept, and tried again; check the setting notify with: skiff notify test").Of(o.target.id))
		}
	}
	for text, err := range n.deaf {
		if t := parseTarget(text); err != nil {
			p := health.Warning.Problem("HeartbeatFailing", fmt.Sprintf("heartbeats cannot be sent to %s: %v", t, err), "check the setting notify-heartbeat with: skiff notify test").Of(t.id)
			p.Expected = true // one may get lost
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b health.Problem) int { return cmp.Compare(a.ID(), b.ID()) })
	return list
}

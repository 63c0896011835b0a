// Package problems is the one place that knows what is wrong with a cluster. `skiff status`, the dashboard, metrics, the
// history and notifications all show its report. See docs/internals/adr/0070-one-engine-of-problems.md.
//
//	informers, store, boxes, checks ─► snapshot ─► rules ─► report ─┬─► each user's part, metrics
//	                                                                └─► problems that last ─► history, notifications
//
// The leader's report counts, and other servers pass it on. Without a leader, each makes its own.
package problems

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/health"
	"skiff/server/history"
	"skiff/server/problems/rules"
	"skiff/server/registry"
	"skiff/store"
)

// prefix is that of this package's keys in the store.
const prefix = "skiff.internal/problems/"

// Config configures an Engine.
type Config struct {
	// Self is this server's name, and Box returns its state.
	Self string
	Box  func() health.Box
	// Servers returns the cluster's, and Connected the agents with a tunnel to this one.
	Servers   func(context.Context) []store.Server
	Connected func() []string
	// Peers reaches the API of other servers, with all permissions.
	Peers http.RoundTripper

	// Store decrypts values, and Raw does not, which is cheaper for looking at keys.
	Store, Raw store.Store
	Registry   func() *registry.Registry
	Informers  informers.Factory
	// RouteWarnings returns those of the ingress controller.
	RouteWarnings func() []corev1.Event
	// NameWarnings returns those about DNS settings and names in the LAN.
	NameWarnings func() []corev1.Event
	Checks       []*Check
	// OtherPolicyEngine is set if Skiff does not enforce NetworkPolicies.
	OtherPolicyEngine bool

	Authorizer authorizer.UnconditionalAuthorizer
	Record     func(history.Entry)
}

// Engine makes reports.
type Engine struct {
	Config
	boxes   Boxes
	latest  atomic.Pointer[result]
	leading atomic.Bool
	// paces has a *rate.Limiter for the reports of each node, each of which is a write.
	paces sync.Map

	// mu is held while a report is made, and protects the rest.
	mu      sync.Mutex
	decoded map[schema.GroupResource]map[string]decoded
	clocks  clocks
	// since has the beginning of each problem in the last report.
	since map[string]time.Time
}

type result struct {
	*health.Report
	began time.Time
	// cost is the time that the rules have taken.
	cost time.Duration
}

// New returns an Engine.
func New(cfg Config) *Engine {
	return &Engine{Config: cfg, boxes: Boxes{cfg.Raw, cfg.Record}, decoded: map[schema.GroupResource]map[string]decoded{}}
}

const (
	// period is the time between two reports while nobody asks.
	period = 10 * time.Second
	// timeout bounds the making of a report.
	timeout = 8 * time.Second
)

// query says which report is good enough.
type query struct {
	// maxAge of 0 also repeats all checks.
	maxAge time.Duration
	// own does not ask the leader.
	own bool
}

// report returns a report, which must not be changed. However many ask, the rules get at most a tenth of a core.
func (e *Engine) report(ctx context.Context, q query) *health.Report {
	asked := time.Now()
	usable := func(r *result) bool { return r != nil && q.maxAge > 0 && asked.Sub(r.began) < max(q.maxAge, 10*r.cost) }
	if r := e.latest.Load(); usable(r) {
		return r.Report
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if r := e.latest.Load(); usable(r) {
		return r.Report
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, servers := &result{began: time.Now()}, e.Servers(limited)
	if i := slices.IndexFunc(servers, isLeader); i >= 0 && servers[i].ID != e.Self && !q.own {
		r.Report = e.askLeader(limited, servers[i].Address, q)
	}
	if r.Report == nil {
		r.Report, r.cost = e.evaluate(limited, servers, q)
	}
	if ctx.Err() == nil {
		e.latest.Store(r)
	}
	return r.Report
}

func isLeader(s store.Server) bool { return s.Leader }

// askLeader returns nil if it does not answer, or has an earlier version.
func (e *Engine) askLeader(ctx context.Context, address string, q query) *health.Report {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout+time.Second)
	defer cancel()
	to := "https://" + address + health.Path + "?own&applications"
	if q.maxAge == 0 {
		to += "&fresh"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to, nil)
	if err != nil {
		return nil
	}
	resp, err := e.Peers.RoundTrip(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var r health.Report
	if resp.StatusCode != http.StatusOK || json.NewDecoder(resp.Body).Decode(&r) != nil {
		return nil
	}
	return &r
}

func (e *Engine) evaluate(ctx context.Context, servers []store.Server, q query) (*health.Report, time.Duration) {
	c := &rules.Cluster{Self: e.Self, Servers: servers, Connected: e.Connected(), RouteWarnings: e.RouteWarnings(), NameWarnings: e.NameWarnings()}
	c.OtherPolicyEngine = e.OtherPolicyEngine
	if c.Leader() != "" {
		e.runChecks(ctx, c, q.maxAge == 0)
	}
	if err := e.snapshot(ctx, c); err != nil && c.Leader() != "" {
		return &health.Report{Unknown: true, Problems: []health.Problem{checkFailed("objects", err)}}, 0
	}
	c.Now = time.Now()
	r := rules.Evaluate(c)
	e.date(ctx, r.Problems)
	return r, time.Since(c.Now)
}

// date gives each problem the earliest beginning that is known, also to an earlier leader.
func (e *Engine) date(ctx context.Context, list []health.Problem) {
	now, before := time.Now().UTC().Truncate(time.Second), e.since
	stored := sync.OnceValue(func() map[string]health.Problem {
		all, _ := e.lasting().Load(ctx) // then they begin now
		return all
	})
	e.since = map[string]time.Time{}
	for i := range list {
		p := &list[i]
		known, ok := before[p.ID()]
		if !ok {
			known = stored()[p.ID()].Since
		}
		if p.Since = cmp.Or(known, p.Since); p.Since.Unix() <= 0 || p.Since.After(now) {
			p.Since = now
		}
		e.since[p.ID()] = p.Since
	}
}

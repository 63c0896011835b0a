package flowcontrol

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/utils/ptr"
)

// Controller distributes a server's seats to requests. It needs no goroutine and no timer.
type Controller struct {
	total int
	// patience bounds the time that a request waits in a queue.
	patience time.Duration
	// schemas are the active flow schemas. The first one that matches a request applies.
	schemas atomic.Pointer[[]*schema]

	mu     sync.Mutex
	levels map[string]*level
	// reserved is the number of seats that levels use or don't lend, over all levels.
	reserved int
	waiting  int
	metrics  map[metricsKey]*schemaMetrics
}

// schema is an active flow schema. It is immutable.
type schema struct {
	*flowcontrolv1.FlowSchema
	level   *level
	config  *flowcontrolv1.PriorityLevelConfiguration
	metrics *schemaMetrics
}

// New returns a controller with the default flow schemas and priority levels of a new cluster.
// seats is the number of requests that may run concurrently, if each takes one seat. A request that
// has waited longer than patience is rejected, so that its client can retry.
func New(seats int, patience time.Duration) *Controller {
	c := &Controller{total: seats, patience: patience, levels: map[string]*level{}, metrics: map[metricsKey]*schemaMetrics{}}
	c.Configure(
		slices.Concat(bootstrap.MandatoryFlowSchemas, bootstrap.SuggestedFlowSchemas),
		slices.Concat(bootstrap.MandatoryPriorityLevelConfigurations, bootstrap.SuggestedPriorityLevelConfigurations),
	)
	return c
}

// Configure applies flow schemas and priority levels to new requests. It adds missing mandatory
// objects, and ignores flow schemas of missing priority levels. The objects must not change
// afterwards.
func (c *Controller) Configure(schemas []*flowcontrolv1.FlowSchema, configs []*flowcontrolv1.PriorityLevelConfiguration) {
	schemas = complete(schemas, bootstrap.MandatoryFlowSchemas)
	configs = complete(configs, bootstrap.MandatoryPriorityLevelConfigurations)
	byName := map[string]*flowcontrolv1.PriorityLevelConfiguration{}
	for _, l := range configs {
		byName[l.Name] = l
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLevels(byName)
	var list []*schema
	for _, s := range schemas {
		if config := byName[s.Spec.PriorityLevelConfiguration.Name]; config != nil {
			list = append(list, &schema{FlowSchema: s, level: c.levels[config.Name], config: config, metrics: c.metricsOf(config.Name, s.Name)})
		}
	}
	slices.SortFunc(list, func(a, b *schema) int {
		return cmp.Or(cmp.Compare(a.Spec.MatchingPrecedence, b.Spec.MatchingPrecedence), cmp.Compare(a.Name, b.Name))
	})
	c.schemas.Store(&list)
	c.forget()
	c.dispatch()
}

// complete returns list with missing mandatory objects added.
func complete[T interface{ GetName() string }](list, mandatory []T) []T {
	list = slices.Clone(list)
	for _, m := range mandatory {
		if !slices.ContainsFunc(list, func(o T) bool { return o.GetName() == m.GetName() }) {
			list = append(list, m)
		}
	}
	return list
}

// setLevels updates the levels from their objects. A deleted level stays until its requests have
// ended, and lends all its seats.
func (c *Controller) setLevels(configs map[string]*flowcontrolv1.PriorityLevelConfiguration) {
	shares := 0
	for _, config := range configs {
		switch s := &config.Spec; {
		case s.Limited != nil:
			shares += int(ptr.Deref(s.Limited.NominalConcurrencyShares, 0))
		case s.Exempt != nil:
			shares += int(ptr.Deref(s.Exempt.NominalConcurrencyShares, 0))
		}
	}
	perShare := float64(c.total) / float64(max(1, shares))
	for name, config := range configs {
		l := c.levels[name]
		if l == nil {
			l = &level{name: name}
			c.levels[name] = l
		}
		if l.configure(&config.Spec, perShare, c.total) {
			c.sortAnew(l)
		}
	}
	c.reserved = 0
	for name, l := range c.levels {
		if configs[name] == nil {
			l.lower = 0
			if l.inUse == 0 && l.waiting == 0 {
				delete(c.levels, name)
				continue
			}
		}
		if !l.exempt {
			c.reserved += l.reserved()
		}
	}
}

// sortAnew moves waiting requests to the queues of a level's new configuration. It rejects them if
// the level has no queues anymore or they are full.
func (c *Controller) sortAnew(l *level) {
	old := l.queues
	l.queues = nil
	var waiting []*Request
	for _, q := range old {
		waiting = append(waiting, q.waiting...)
		q.waiting = nil
	}
	c.waiting -= len(waiting)
	l.waiting = 0
	slices.SortFunc(waiting, func(a, b *Request) int { return a.arrived.Compare(b.arrived) })
	for _, r := range waiting {
		r.queue = nil
		if l.dealer != nil && !l.exempt {
			r.queue = l.queueFor(r.flow)
		}
		switch {
		case l.exempt:
			c.grant(r)
		case r.queue == nil:
			r.schema.metrics.leftQueue(r, false)
			close(r.answered)
		default:
			l.add(r.queue, r)
			c.waiting++
		}
	}
}

// current returns the active level with the name of l. It restores l if the level was deleted after
// a request was assigned to it.
func (c *Controller) current(l *level) *level {
	if now := c.levels[l.name]; now != nil {
		return now
	}
	c.levels[l.name] = l
	return l
}

// fits reports whether a level may take more seats now, from its own or from those that others
// lend.
func (c *Controller) fits(l *level, seats int) bool {
	return l.inUse+seats <= l.lower || l.inUse+seats <= min(l.upper, c.within(l))
}

// within returns the number of seats that a level could use, given what the other levels use and
// don't lend.
func (c *Controller) within(l *level) int { return c.total - (c.reserved - l.reserved()) }

// take assigns a request its seats.
func (c *Controller) take(r *Request) {
	c.change(r.level, func() { r.level.take(r.queue, r.seats) })
	r.begun = time.Now()
	r.schema.metrics.began(r)
}

// change calls f, which changes the number of used seats of a level, and updates reserved.
func (c *Controller) change(l *level, f func()) {
	if l.exempt {
		f()
		return
	}
	c.reserved -= l.reserved()
	f()
	c.reserved += l.reserved()
}

// grant starts a waiting request. The request must have left its queue.
func (c *Controller) grant(r *Request) {
	r.schema.metrics.leftQueue(r, true)
	r.granted = true
	c.take(r)
	close(r.answered)
}

// dispatch starts all waiting requests that fit. It prefers the level that uses the smallest part
// of its nominal seats.
func (c *Controller) dispatch() {
	for c.waiting > 0 {
		var next *Request
		for _, l := range c.levels {
			q := l.first()
			if q == nil || !c.fits(l, q.waiting[0].seats) {
				continue
			}
			if next == nil || l.load() < next.level.load() {
				next = q.waiting[0]
			}
		}
		if next == nil {
			return
		}
		next.level.pop(next.queue)
		c.waiting--
		c.grant(next)
	}
}

// Classify returns a request's flow schema and flow.
func (c *Controller) Classify(u user.Info, info *request.RequestInfo) Request {
	list := *c.schemas.Load()
	for _, s := range list {
		if matches(s.FlowSchema, u, info) {
			return Request{controller: c, schema: s, flow: flowOf(s, u, info)}
		}
	}
	// Nothing matched: the user is neither in system:authenticated nor in system:unauthenticated.
	i := slices.IndexFunc(list, func(s *schema) bool { return s.Name == flowcontrolv1.FlowSchemaNameCatchAll })
	return Request{controller: c, schema: list[i], flow: flowOf(list[i], u, info)}
}

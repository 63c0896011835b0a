package proxy

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/chans"
	"skiff/internal/kube/informers"
	"skiff/proxy/healthcheck"
	"skiff/proxy/service"
)

// proxier keeps the rules of a Dataplane in sync with the services. It collects changes while
// others are being applied, so that many changes at once cost little more than one.
type proxier struct {
	dataplane    Dataplane
	metrics      *metrics
	health       *healthcheck.Health
	healthServer *healthcheck.Services

	services, slices, nodes cache.SharedIndexInformer

	// onAddedRanges, if not nil, is called by run with the added service ranges and those of them that
	// only have services.
	onAddedRanges func(added, exclusive []netip.Prefix)
	// setProxySource, if not nil, is called by run with the addresses from which the ingress proxy has to connect to pods.
	setProxySource func([]netip.Addr) error
	// onSlice, if not nil, gets the changes of endpoint slices.
	onSlice func(old, now *discoveryv1.EndpointSlice)
	// warn is Config.Warn.
	warn func(o *corev1.ObjectReference, reason, message string)

	mu sync.Mutex
	// ranges are the ranges and ports reserved by the cluster's configuration.
	ranges service.Ranges
	node   service.Node
	// reservedStale means that node.Reserved must be computed again, because addresses of nodes or
	// API servers have changed.
	reservedStale bool
	// dirty are the services (namespace/name) that have changed, and triggerTimes the times of the
	// original changes.
	dirty        map[string]bool
	triggerTimes []time.Time
	wake         chan struct{}

	// compiled holds each service's rules. Two services can claim the same external address: owner
	// is the service that has a frontend, and waiting are those that claimed it later.
	compiled map[string]service.Rules
	owner    map[service.Frontend]string
	waiting  map[service.Frontend]map[string]bool
	budgets  service.Budgets
	// healthChecks are the health checks of services that keep traffic local.
	healthChecks map[types.NamespacedName]healthcheck.Service
	// applyingTriggerTimes are the triggerTimes of the changes that are being applied.
	applyingTriggerTimes []time.Time
}

func newProxier(node service.Node, ranges service.Ranges, factory informers.Factory, plane Dataplane, m *metrics) (*proxier, error) {
	health := &healthcheck.Health{}
	r := &proxier{
		node: node, ranges: ranges, reservedStale: true, dataplane: plane, metrics: m, health: health, healthServer: healthcheck.NewServices(health),
		services: factory.Services().Informer(),
		slices:   factory.EndpointSlices().Informer(),
		nodes:    factory.Nodes().Informer(),
		dirty:    map[string]bool{}, wake: make(chan struct{}, 1),
	}
	r.clearState()
	err := r.slices.AddIndexers(cache.Indexers{bySliceService: func(o any) ([]string, error) {
		if key := serviceOf(o); key != "" {
			return []string{key}, nil
		}
		return nil, nil
	}})
	if err != nil {
		return nil, fmt.Errorf("index endpoint slices by service: %w", err)
	}
	return r, nil
}

// clearState removes all rules from the proxier's state.
func (p *proxier) clearState() {
	p.compiled, p.owner = map[string]service.Rules{}, map[service.Frontend]string{}
	p.waiting = map[service.Frontend]map[string]bool{}
	p.healthChecks = map[types.NamespacedName]healthcheck.Service{}
	p.budgets = service.Budgets{}
	p.metrics.noLocal.Reset()
}

func (p *proxier) run(ctx context.Context, ready func()) error {
	stop, err := p.watch(ctx)
	if err != nil {
		return err
	}
	defer stop()
	p.resetUntilDone(ctx)
	ready()
	check := time.NewTimer(chans.UntilTick(checkEvery))
	defer check.Stop()
	for {
		var err error
		select {
		case <-p.wake:
			err = p.sync()
		case <-check.C:
			check.Reset(chans.UntilTick(checkEvery))
			err = p.dataplane.Check()
		case <-ctx.Done():
			return nil
		}
		if err != nil {
			p.metrics.failed()
			slog.Error("service rules are out of sync, replacing all of them", "err", err)
			p.resetUntilDone(ctx)
		}
	}
}

// takeDirty returns the services that have changed since the last call.
func (p *proxier) takeDirty() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	keys := slices.Sorted(maps.Keys(p.dirty))
	p.applyingTriggerTimes = append(p.applyingTriggerTimes, p.triggerTimes...)
	p.triggerTimes = nil
	clear(p.dirty)
	return keys
}

// applied updates metrics and health checks after changes were applied.
func (p *proxier) applied(begin time.Time) {
	p.metrics.applied(time.Since(begin), p.applyingTriggerTimes)
	p.applyingTriggerTimes = nil
	p.healthServer.Sync(p.healthChecks)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.dirty) == 0 {
		p.health.Updated()
	}
}

// maxRounds lets a frontend get its next owner in the transaction that removes it.
const maxRounds = 2

// sync applies all pending changes.
func (p *proxier) sync() error {
	begin := time.Now()
	p.updateReserved()
	if err := p.updateProxySource(); err != nil {
		return err
	}
	var changes []service.Change
	// Services that change faster than they are compiled must not delay the others, or pile up changes.
	for range maxRounds {
		for _, in := range p.charge(p.takeDirty()) {
			changes = p.update(changes, in)
		}
	}
	if changes = service.Merge(changes); len(changes) > 0 {
		if err := p.dataplane.Apply(changes); err != nil {
			return err
		}
	}
	p.applied(begin)
	return nil
}

// update compiles a service again and appends its changes.
func (p *proxier) update(changes []service.Change, in input) []service.Change {
	key := in.key
	old, wanted := p.compiled[key], p.claim(key, p.compile(in))
	if len(wanted) == 0 {
		delete(p.compiled, key)
	} else {
		p.compiled[key] = wanted
	}
	p.metrics.changed(old, wanted)
	diff := service.Diff(old, wanted)
	for _, c := range diff {
		if c.New == nil {
			delete(p.owner, c.Frontend)
			p.retryWaiting(c.Frontend)
		}
	}
	return append(changes, diff...)
}

func (p *proxier) compile(in input) service.Rules {
	var name types.NamespacedName
	name.Namespace, name.Name, _ = strings.Cut(in.key, "/")
	delete(p.healthChecks, name)
	if in.svc == nil {
		return nil
	}
	node, svc, list := p.currentNode(), p.fit(in), in.slices
	if port, ready := service.HealthCheck(node, svc, list); port != 0 {
		p.healthChecks[name] = healthcheck.Service{Port: port, Endpoints: ready}
	}
	return service.Compile(node, svc, list)
}

// claim removes frontends that belong to another service from a service's rules.
func (p *proxier) claim(key string, wanted service.Rules) service.Rules {
	for f := range wanted {
		owner, taken := p.owner[f]
		if !taken || owner == key {
			p.owner[f] = key
			continue
		}
		delete(wanted, f)
		if p.waiting[f] == nil {
			p.waiting[f] = map[string]bool{}
		}
		if !p.waiting[f][key] {
			slog.Warn("two services claim the same address and port", "frontend", f, "service", key, "owner", owner)
			p.waiting[f][key] = true
		}
	}
	return wanted
}

// retryWaiting marks the services that are waiting for a frontend that is now free.
func (p *proxier) retryWaiting(f service.Frontend) {
	for key := range p.waiting[f] {
		p.mark(key)
	}
	delete(p.waiting, f)
}

// resetUntilDone replaces all rules, and retries until it succeeds.
func (p *proxier) resetUntilDone(ctx context.Context) {
	for failed := false; ; failed = true {
		err := p.reset()
		if err == nil {
			if failed {
				slog.Info("service rules are in sync again")
			}
			return
		}
		p.metrics.failed()
		if !failed {
			slog.Error("cannot replace service rules, retrying", "err", err)
		}
		if !chans.Sleep(ctx, retryAfter) {
			return
		}
	}
}

func (p *proxier) reset() error {
	begin := time.Now()
	p.updateReserved()
	_ = p.updateProxySource() // the rules that follow have it in any case
	p.takeDirty()
	p.clearState()
	all := service.Rules{}
	for _, in := range p.charge(p.byAge()) {
		for _, c := range p.update(nil, in) {
			all[c.Frontend] = c.New
		}
	}
	if err := p.dataplane.Reset(all); err != nil {
		return err
	}
	p.applied(begin)
	return nil
}

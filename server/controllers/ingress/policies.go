package ingress

import (
	"context"
	"fmt"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/controllers/reconcile"
)

// policyPatience is how long the nodes keep their configuration while a kind of policy cannot be read.
const policyPatience = 30 * time.Second

// policies watches the custom resources that can attach to routes, each only while it is defined.
type policies struct {
	Config
	// started is closed when ctx and changed are set.
	started chan struct{}
	ctx     context.Context
	changed func()

	// mu also keeps new watches from starting after run has begun to wait for running.
	mu      sync.Mutex
	watches map[schema.GroupResource]*policyWatch
	running sync.WaitGroup
}

type policyWatch struct {
	informer cache.SharedIndexInformer
	since    time.Time
	stop     context.CancelFunc
}

func newPolicies(cfg Config) *policies {
	return &policies{Config: cfg, started: make(chan struct{}), watches: map[schema.GroupResource]*policyWatch{}}
}

// run is the controller's Start.
func (p *policies) run(ctx context.Context, enqueue reconcile.Enqueue) error {
	p.ctx, p.changed = ctx, func() { enqueue(key, 0) }
	p.Definitions.Notify(ctx, "", p.changed)
	close(p.started)
	<-ctx.Done()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running.Wait()
	return nil
}

// list returns all policies. While some are not known yet, it returns how long to wait at most, because a translation
// without them would open their routes. After that time, a kind that cannot be read closes all Gateways.
func (p *policies) list(ctx context.Context) (all []*translate.Policy, wait time.Duration, err error) {
	select {
	case <-p.started:
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	resources, err := p.Definitions.Policies(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("find the definitions of policies: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.ctx.Err(); err != nil {
		return nil, 0, err
	}
	before := p.watches
	p.watches = make(map[schema.GroupResource]*policyWatch, len(resources))
	for _, r := range resources {
		if p.watches[r] = before[r]; before[r] == nil {
			p.watches[r] = p.watch(r)
		}
		delete(before, r)
		if w := p.watches[r]; w.informer.HasSynced() {
			all = append(all, list[translate.Policy](w.informer)...)
		} else {
			wait = max(wait, policyPatience-p.Clock.Now().Sub(w.since))
			all = append(all, &translate.Policy{
				ObjectMeta: metav1.ObjectMeta{Name: r.String()}, Kind: "CustomResourceDefinition",
				Targets: []translate.Target{{Kind: "GatewayClass"}}, Problem: "defines policies that cannot be read",
			})
		}
	}
	for _, w := range before {
		w.stop()
	}
	return all, wait, nil
}

func (p *policies) watch(r schema.GroupResource) *policyWatch {
	ctx, stop := context.WithCancel(identity.With(p.ctx, identity.ControllerManager)) // like all informers
	informer := informers.NewConverted(p.Dynamic, p.Definitions, r, translate.ReadPolicy)
	changed := func(objects ...any) {
		for _, obj := range objects {
			if policy, ok := informers.Deleted[*translate.Policy](obj); !ok || len(policy.Targets) > 0 { // autoscalers have a targetRef, too
				p.changed()
			}
		}
	}
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{ // fails only after it has stopped
		AddFunc: func(obj any) { changed(obj) }, UpdateFunc: func(old, obj any) { changed(old, obj) }, DeleteFunc: func(obj any) { changed(obj) },
	})
	p.running.Go(func() { informer.RunWithContext(ctx) })
	p.running.Go(func() {
		if cache.WaitFor(ctx, "", informer.HasSyncedChecker()) {
			p.changed()
		}
	})
	return &policyWatch{informer, p.Clock.Now(), stop}
}

package ingress

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/controllers/reconcile"
)

// policyPatience is how long the nodes keep their configuration while a kind of policy cannot be read.
const policyPatience = 30 * time.Second

// policies watches the custom resources that can attach to routes, and those of Traefik, each only while it is defined.
type policies struct {
	Config
	// started is closed when ctx and changed are set.
	started chan struct{}
	ctx     context.Context
	changed func()

	watches, traefik map[schema.GroupResource]*policyWatch

	// mu keeps new goroutines from starting after run has begun to wait for running.
	mu      sync.Mutex
	running sync.WaitGroup
}

type policyWatch struct {
	informer cache.SharedIndexInformer
	since    time.Time
	stop     context.CancelFunc
}

func newPolicies(cfg Config) *policies {
	return &policies{Config: cfg, started: make(chan struct{})}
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
	resources, err := p.Definitions.Policies(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("find the definitions of policies: %w", err)
	}
	// Autoscalers have a targetRef, too.
	all, unread, wait, err := follow(ctx, p, &p.watches, resources, translate.ReadPolicy, func(p *translate.Policy) bool { return len(p.Targets) > 0 })
	for _, r := range unread {
		all = append(all, &translate.Policy{
			Name: r.String(), Kind: "CustomResourceDefinition",
			Targets: []translate.Target{{Kind: "GatewayClass"}}, Problem: "defines policies that cannot be read",
		})
	}
	return all, wait, err
}

// listTraefik is like list. Objects that cannot be read are missing in the end, which closes the routes that name them.
func (p *policies) listTraefik(ctx context.Context, in *translate.Input) (wait time.Duration, err error) {
	var defined []schema.GroupResource
	for _, r := range traefikResources(translate.TraefikResources...) {
		if version, err := p.Definitions.ServedVersion(ctx, r); err != nil {
			return 0, fmt.Errorf("find the definition of %s: %w", r, err)
		} else if version != "" {
			defined, in.HasTraefik = append(defined, r), true
		}
	}
	in.Traefik, _, wait, err = follow(ctx, p, &p.traefik, defined, translate.ReadTraefik, func(*translate.Traefik) bool { return true })
	return wait, err
}

func traefikResources(names ...string) (list []schema.GroupResource) {
	for _, group := range grant.TraefikGroups {
		for _, name := range names {
			list = append(list, schema.GroupResource{Group: group, Resource: name})
		}
	}
	return list
}

// follow makes the watches those of the resources. It returns their objects, the resources that have not been read yet, and how
// long to wait for these. Changes of objects that matter trigger the controller.
func follow[T any](
	ctx context.Context, p *policies, watches *map[schema.GroupResource]*policyWatch, resources []schema.GroupResource,
	convert func(*unstructured.Unstructured) *T, matters func(*T) bool,
) (all []*T, unread []schema.GroupResource, wait time.Duration, err error) {
	select {
	case <-p.started:
	case <-ctx.Done():
		return nil, nil, 0, ctx.Err()
	}
	before := *watches
	*watches = make(map[schema.GroupResource]*policyWatch, len(resources))
	for _, r := range resources {
		w := before[r]
		if w == nil {
			w = watch(p, informers.NewConverted(p.Dynamic, p.Definitions, r, convert), matters)
		}
		delete(before, r)
		if (*watches)[r] = w; w.informer.HasSynced() {
			all = append(all, list[T](w.informer)...)
		} else {
			unread, wait = append(unread, r), max(wait, policyPatience-p.Clock.Now().Sub(w.since))
		}
	}
	for _, w := range before {
		w.stop()
	}
	return all, unread, wait, p.ctx.Err()
}

func watch[T any](p *policies, informer cache.SharedIndexInformer, matters func(*T) bool) *policyWatch {
	ctx, stop := context.WithCancel(identity.With(p.ctx, identity.ControllerManager)) // like all informers
	changed := func(objects ...any) {
		for _, obj := range objects {
			if o, ok := informers.Deleted[*T](obj); !ok || matters(o) {
				p.changed()
			}
		}
	}
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{ // fails only after it has stopped
		AddFunc: func(obj any) { changed(obj) }, UpdateFunc: func(old, obj any) { changed(old, obj) }, DeleteFunc: func(obj any) { changed(obj) },
	})
	p.background(func(context.Context) { informer.RunWithContext(ctx) })
	p.background(func(context.Context) {
		if cache.WaitFor(ctx, "", informer.HasSyncedChecker()) {
			p.changed()
		}
	})
	return &policyWatch{informer, p.Clock.Now(), stop}
}

// background runs a function until the controller ends, which has started.
func (p *policies) background(run func(context.Context)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() == nil {
		p.running.Go(func() { run(p.ctx) })
	}
}

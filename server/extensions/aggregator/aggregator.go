// Package aggregator connects the API server to aggregated API servers: servers behind a service that
// an APIService has registered for an API group version.
//
//	client ──► api: authentication, authorization, audit ──► Forward ──► service ──► aggregated server
//	                 discovery ◄── Merge ◄── what each server has last published ◄───────┘
//
// Each server of the cluster has an Aggregator. It reads the documents of the aggregated servers in
// the background, so only the requests for a server's own group version ever wait for it. The leader
// uses Check to set the condition Available.
//
// Aggregated servers are pods, and are not trusted: everything that they send is bounded in size and
// time, and only describes their own group version.
package aggregator

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/internal/kube/informers"
	"skiff/server/api"
	"skiff/server/api/discovery"
	"skiff/server/registry/apiregistration"
)

// Services connects to services.
type Services interface {
	DialService(ctx context.Context, namespace, name string, port int32) (net.Conn, error)
}

// Config configures an Aggregator.
type Config struct {
	// APIServices is an informer that the caller runs.
	APIServices cache.SharedIndexInformer
	Services    Services
	// Certificate returns the front proxy's client certificate. It returns the same pointer until the
	// certificate is renewed.
	Certificate func() (*tls.Certificate, error)
	Logger      *slog.Logger
}

// Aggregator implements api.Aggregator. It has no timers and no connections unless an APIService
// refers to a service.
type Aggregator struct {
	cfg              Config
	discoveryChanged chan struct{}
	// synced is closed when backends reflects the APIServices that existed at the start.
	synced <-chan struct{}
	loops  sync.WaitGroup

	mu       sync.RWMutex
	backends map[schema.GroupVersion]*backend
	// outages counts how often APIServices have become unavailable.
	outages map[outage]uint64
}

// New returns an Aggregator. The caller must call Close.
func New(cfg Config) (*Aggregator, error) {
	a := &Aggregator{cfg: cfg, discoveryChanged: make(chan struct{}, 1), backends: map[schema.GroupVersion]*backend{}, outages: map[outage]uint64{}}
	handler, err := cfg.APIServices.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(obj any) { a.set(obj.(*apiregistrationv1.APIService)) },
		UpdateFunc: func(_, obj any) { a.set(obj.(*apiregistrationv1.APIService)) },
		DeleteFunc: func(obj any) {
			if s, ok := informers.Deleted[*apiregistrationv1.APIService](obj); ok {
				a.remove(groupVersion(s))
			}
		},
	})
	if err != nil {
		return nil, fmt.Errorf("follow APIServices: %w", err)
	}
	a.synced = handler.HasSyncedChecker().Done()
	return a, nil
}

// Close ends all requests to aggregated servers. The informer must have stopped.
func (a *Aggregator) Close() {
	for _, b := range a.all() {
		a.remove(b.gv)
	}
	a.loops.Wait()
}

func groupVersion(s *apiregistrationv1.APIService) schema.GroupVersion {
	return schema.GroupVersion{Group: s.Spec.Group, Version: s.Spec.Version}
}

// set follows a new or changed APIService.
func (a *Aggregator) set(s *apiregistrationv1.APIService) {
	gv := groupVersion(s)
	if s.Spec.Service == nil || apiregistration.IsBuiltIn(gv) {
		a.remove(gv)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	b := a.backends[gv]
	if reason, available := availability(s); b != nil && b.available() && !available {
		a.outages[outage{gv, reason}]++
	}
	if b != nil {
		b.update(s)
		return
	}
	b = newBackend(a.cfg, s)
	a.backends[gv] = b
	a.loops.Go(func() { b.run(a.discoveryChanged) })
}

// remove forgets the server of a group version, and ends the requests to it.
func (a *Aggregator) remove(gv schema.GroupVersion) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if b := a.backends[gv]; b != nil {
		b.stop()
		delete(a.backends, gv)
		maps.DeleteFunc(a.outages, func(o outage, _ uint64) bool { return o.gv == gv })
	}
}

func (a *Aggregator) all() []*backend {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return slices.Collect(maps.Values(a.backends))
}

// waitForSync waits until the APIServices are known. Until then, the garbage collector and the
// namespace controller would conclude that the objects of aggregated servers do not exist.
func (a *Aggregator) waitForSync(ctx context.Context) error {
	select {
	case <-a.synced:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Proxy implements api.Aggregator.
func (a *Aggregator) Proxy(ctx context.Context, gv schema.GroupVersion) (api.Proxy, error) {
	if apiregistration.IsBuiltIn(gv) {
		return nil, nil
	}
	if err := a.waitForSync(ctx); err != nil {
		return nil, err
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	if b := a.backends[gv]; b != nil {
		return b, nil
	}
	return nil, nil
}

// Serves reports whether requests for a group version go to an aggregated API server.
func (a *Aggregator) Serves(gv schema.GroupVersion) bool {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.backends[gv] != nil
}

// Merge implements api.Aggregator.
func (a *Aggregator) Merge(ctx context.Context, docs *discovery.Documents) error {
	if err := a.waitForSync(ctx); err != nil {
		return err
	}
	for _, b := range a.all() {
		docs.SetRemote(b.gv.Group, b.discovery())
	}
	docs.Sort(a.priority)
	return nil
}

// DiscoveryChanged returns a channel that receives a value when a server has other resources than
// before, which does not change its APIService. It is for a single receiver.
func (a *Aggregator) DiscoveryChanged() <-chan struct{} { return a.discoveryChanged }

// priority returns the priorities of a group version, also if its APIService does not exist yet.
func (a *Aggregator) priority(gv schema.GroupVersion) (group, version int32) {
	obj, _, _ := a.cfg.APIServices.GetStore().GetByKey(apiregistration.Name(gv)) // a cache does not fail
	if s, ok := obj.(*apiregistrationv1.APIService); ok && gv.Group != apiregistration.Group {
		return s.Spec.GroupPriorityMinimum, s.Spec.VersionPriority
	}
	return apiregistration.Priority(gv)
}

// availability returns the reason and the status of the condition Available.
func availability(s *apiregistrationv1.APIService) (reason string, available bool) {
	for _, c := range s.Status.Conditions {
		if c.Type == apiregistrationv1.Available {
			return c.Reason, c.Status == apiregistrationv1.ConditionTrue
		}
	}
	return "", false
}

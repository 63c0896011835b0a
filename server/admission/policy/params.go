package policy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
)

const (
	// readTimeout limits how long a write waits for parameters, which an aggregated server may serve.
	readTimeout = 5 * time.Second
	// cacheLifetime is how long the parameters of a kind are cached. So they need no memory and no watch
	// once no policy uses them.
	cacheLifetime = 10 * time.Minute
)

// Params reads the parameters of policies, of any kind. It caches only the objects that bindings have
// referred to, and watches the metadata of their kinds to notice changes.
type Params struct {
	discovery discovery.ServerResourcesInterfaceWithContext
	objects   dynamic.Interface
	metadata  metadata.Interface
	watches   sync.WaitGroup

	mu sync.Mutex
	// kinds is nil after Close.
	kinds map[schema.GroupVersionKind]*paramKind
}

// NewParams returns a cache that reads with the given configuration. Its user must be allowed to read
// everything; whether the author of a policy may is checked when that is written.
func NewParams(cfg *rest.Config) (*Params, error) {
	d, discoveryErr := discovery.NewDiscoveryClientForConfig(cfg)
	objects, objectsErr := dynamic.NewForConfig(cfg)
	meta, metaErr := metadata.NewForConfig(cfg)
	if err := errors.Join(discoveryErr, objectsErr, metaErr); err != nil {
		return nil, fmt.Errorf("create the clients for parameters of policies: %w", err)
	}
	return &Params{discovery: d, objects: objects, metadata: meta, kinds: map[schema.GroupVersionKind]*paramKind{}}, nil
}

// Close ends all watches and waits for them.
func (p *Params) Close() {
	p.mu.Lock()
	for _, k := range p.kinds {
		k.stop()
	}
	p.kinds = nil
	p.mu.Unlock()
	p.watches.Wait()
}

// Resource returns the resource that serves a kind.
func (p *Params) Resource(ctx context.Context, kind schema.GroupVersionKind) (*metav1.APIResource, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	list, err := p.discovery.ServerResourcesForGroupVersionWithContext(ctx, kind.GroupVersion().String())
	if err == nil {
		for i, r := range list.APIResources {
			if r.Kind == kind.Kind && !strings.Contains(r.Name, "/") {
				return &list.APIResources[i], nil
			}
		}
	} else if !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("discover paramKind '%v': %w", kind, err)
	}
	return nil, fmt.Errorf("failed to find resource referenced by paramKind: '%v'", kind)
}

// kind returns the cache of a kind, and starts it if necessary.
func (p *Params) kind(ctx context.Context, kind schema.GroupVersionKind) (*paramKind, error) {
	p.mu.Lock()
	k := p.kinds[kind]
	p.mu.Unlock()
	if k != nil {
		return k, nil
	}
	r, err := p.Resource(ctx, kind)
	if err != nil {
		return nil, err
	}
	resource := kind.GroupVersion().WithResource(r.Name)
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	list, err := p.metadata.Resource(resource).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return nil, fmt.Errorf("list paramKind '%v': %w", kind, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.kinds == nil {
		return nil, errors.New("the server is shutting down")
	}
	if p.kinds[kind] == nil { // another write may have been faster
		watching, stop := context.WithTimeout(context.Background(), cacheLifetime)
		k = &paramKind{client: p.objects.Resource(resource), namespaced: r.Namespaced, stop: stop, cached: map[string]namespaceParams{}}
		p.kinds[kind] = k
		p.watches.Go(func() {
			defer p.remove(kind, k)
			k.follow(watching, p.metadata.Resource(resource), list.ResourceVersion)
		})
	}
	return p.kinds[kind], nil
}

// remove drops a cache whose watch has ended. The next write that needs it starts a new one.
func (p *Params) remove(kind schema.GroupVersionKind, k *paramKind) {
	k.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.kinds, kind)
}

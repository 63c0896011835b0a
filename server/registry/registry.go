package registry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/store"
)

// Registry holds the generic stores of all resources, which share one backend.
type Registry struct {
	backend  store.Store
	now      func() time.Time
	observer Observer

	mu     sync.RWMutex
	stores map[schema.GroupResource]*Store

	allowances []Allowance
	usagesMu   sync.Mutex
	usages     map[usageKey]*usage
	// usagesLimit is the number at which those of deleted namespaces are dropped.
	usagesLimit int
}

// NewRegistry returns a registry of resources. now is the clock for creation and deletion
// timestamps; nil means time.Now.
func NewRegistry(backend store.Store, now func() time.Time, resources ...*Resource) (*Registry, error) {
	if now == nil {
		now = time.Now
	}
	r := &Registry{backend: backend, now: now, stores: make(map[schema.GroupResource]*Store, len(resources))}
	return r, r.Add(resources...)
}

// Add adds or replaces resources.
func (r *Registry) Add(resources ...*Resource) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, own := range []bool{true, false} {
		for _, res := range resources {
			if (res.StoredAs == nil) != own {
				continue
			}
			s, err := r.newStore(res)
			if err != nil {
				return err
			}
			r.stores[res.GroupResource()] = s
		}
	}
	return nil
}

// Remove removes a resource. Its objects stay in the backend.
func (r *Registry) Remove(resource schema.GroupResource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.stores, resource)
}

// Store returns the generic store of a resource.
func (r *Registry) Store(resource schema.GroupResource) (*Store, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.stores[resource]
	return s, ok
}

// GroupResource returns the resource's group and plural name.
func (r *Resource) GroupResource() schema.GroupResource {
	return schema.GroupResource{Group: r.Group, Resource: r.Plural}
}

// GroupKind returns the group and kind of the resource's objects.
func (r *Resource) GroupKind() schema.GroupKind {
	return schema.GroupKind{Group: r.Group, Kind: r.Kind}
}

// Storage returns the storage version, or nil if the resource has none (see StoredAs and
// Create).
func (r *Resource) Storage() *Version {
	for i := range r.Versions {
		if v := &r.Versions[i]; v.ToHub == nil && (v.Resource == nil || v.Resource == r) {
			return v
		}
	}
	return nil
}

// Serves reports whether the main resource serves an API verb.
func (r *Resource) Serves(verb string) bool {
	if r.Create != nil {
		return verb == "create"
	}
	if r.Verbs == nil {
		return true
	}
	return slices.Contains(r.Verbs, verb)
}

// ServedVerbs returns the verbs of the main resource for discovery.
func (r *Resource) ServedVerbs() []string {
	if r.ListedVerbs != nil {
		return r.ListedVerbs
	}
	return served(r.Serves)
}

// Serves reports whether the subresource serves an API verb.
func (s *Subresource) Serves(verb string) bool {
	switch {
	case s.Verbs != nil:
		return slices.Contains(s.Verbs, verb)
	case s.Create != nil:
		return verb == "create"
	}
	return verb == "get" || verb == "patch" || verb == "update"
}

// ServedVerbs returns the verbs of the subresource, sorted.
func (s *Subresource) ServedVerbs() []string { return served(s.Serves) }

func served(serves func(string) bool) []string {
	var out []string
	for _, v := range []string{"create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"} {
		if serves(v) {
			out = append(out, v)
		}
	}
	return out
}

// Store is the generic store of one resource. Its methods take and return objects of the storage
// version, and their errors are API statuses.
type Store struct {
	res *Resource
	reg *Registry
	// reads is the backend for reads by clients.
	reads  staleFallback
	codec  codec
	newHub func() Object
	// hub is only used for its type.
	hub Object
	// prefix is the part of the keys before namespace and name, including the slash.
	prefix string
	gr     schema.GroupResource
	// specFields are the indexes of the fields whose changes increment metadata.generation.
	specFields []int
	// wire maps the selectable fields that can be read without decoding the object.
	wire map[string]wirePath
	// cellFields selects the resource's CellFields. It is nil if there are none.
	cellFields projection
}

var _ Objects = (*Store)(nil)

func (r *Registry) newStore(res *Resource) (*Store, error) {
	s := &Store{res: res, reg: r, reads: staleFallback{r.backend, res.ConsistentForNodes}, gr: res.GroupResource()}
	stored := s.gr
	if res.StoredAs != nil {
		stored = *res.StoredAs
		other, ok := r.stores[stored]
		if !ok {
			return nil, fmt.Errorf("resource %s is stored as %s, which does not exist", s.gr, stored)
		}
		s.newHub, s.codec = other.newHub, other.codec
	} else if v := res.Storage(); v == nil {
		return nil, fmt.Errorf("resource %s has no storage version", s.gr)
	} else if _, ok := v.New().(Object); ok {
		s.newHub = func() Object { return v.New().(Object) }
		s.codec = codecFor(s.newHub())
	} else if res.Create == nil {
		return nil, fmt.Errorf("resource %s: %T has no metadata and cannot be stored", s.gr, v.New())
	}
	s.prefix = KeyPrefix(stored)
	if s.newHub == nil {
		return s, nil
	}
	if res.Codec != nil {
		s.codec = customCodec{res.Codec}
	}
	s.hub = s.newHub()
	s.specFields = specFields(s.hub)
	if !s.Protobuf() {
		return s, nil
	}
	var err error
	if len(res.WireFields) > 0 {
		s.wire, err = wirePaths(s.newHub(), res.WireFields)
	}
	if err == nil && len(res.CellFields) > 0 {
		s.cellFields, err = newProjection(s.newHub(), res.CellFields)
	}
	if err != nil {
		return nil, fmt.Errorf("resource %s: %w", s.gr, err)
	}
	return s, nil
}

// KeyPrefix returns the prefix of a resource's keys in the store.
func KeyPrefix(resource schema.GroupResource) string {
	if resource.Group == "" {
		return resource.Resource + "/"
	}
	return resource.Resource + "." + resource.Group + "/"
}

// Key returns an object's key in the store. namespace is "" for cluster-scoped objects.
func Key(resource schema.GroupResource, namespace, name string) string {
	if namespace == "" {
		return KeyPrefix(resource) + name
	}
	return KeyPrefix(resource) + namespace + "/" + name
}

func (s *Store) key(namespace, name string) string {
	if !s.res.Namespaced {
		return s.prefix + name
	}
	return s.prefix + namespace + "/" + name
}

// Name returns the namespace and name of the object with the given key.
func (s *Store) Name(key string) (namespace, name string) {
	rest := key[len(s.prefix):]
	if !s.res.Namespaced {
		return "", rest
	}
	namespace, name, _ = strings.Cut(rest, "/")
	return namespace, name
}

// Resource returns the definition of the store's resource.
func (s *Store) Resource() *Resource { return s.res }

// Of implements Objects.
func (s *Store) Of(resource schema.GroupResource) (Objects, bool) {
	other, ok := s.reg.Store(resource)
	if !ok {
		return nil, false
	}
	return other, true
}

// reader implements Reader.
type reader struct{ r *Registry }

func (r reader) Exists(ctx context.Context, key string) (bool, error) {
	_, _, err := r.r.backend.Get(ctx, key, store.ReadOptions{})
	if isNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

func (r reader) List(ctx context.Context, resource schema.GroupResource, namespace string) ([]Object, error) {
	s, ok := r.r.Store(resource)
	if !ok {
		return nil, fmt.Errorf("list %s: unknown resource", resource)
	}
	prefix := s.prefix
	if namespace != "" {
		prefix += namespace + "/"
	}
	list, err := r.r.backend.List(ctx, prefix, store.ListOptions{Stale: true})
	if err != nil {
		return nil, err
	}
	objects := make([]Object, 0, len(list.Items))
	for _, it := range list.Items {
		obj, err := s.Decode(it.Key, it.Value, it.Revision)
		if err != nil {
			return nil, err
		}
		objects = append(objects, obj)
	}
	return objects, nil
}

// Resources returns those that have a store, and whether each has namespaces.
func (r *Registry) Resources() map[schema.GroupResource]bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := make(map[schema.GroupResource]bool, len(r.stores))
	for name, s := range r.stores {
		all[name] = s.res.Namespaced
	}
	return all
}

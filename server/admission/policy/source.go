package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
)

// source provides the policies of one kind that have bindings.
type source struct {
	current atomic.Pointer[index]

	mu       sync.Mutex
	policies *objects[*policy]
	bindings *objects[*binding]
}

// index finds the policies for a resource. It is immutable.
type index struct {
	// versions are those of the caches that it was made from.
	versions [2]string
	// byResource is keyed by the plural name alone, which equivalent resources have in common.
	byResource map[string][]bound
	// forAll has the policies with a wildcard for resources. They are not in byResource.
	forAll []bound
}

// bound is a policy with its bindings.
type bound struct {
	*policy
	bindings []*binding
}

func byName(a, b bound) int { return cmp.Compare(a.name, b.name) }

// get returns the policies that may match a resource, sorted by name.
func (s *source) get(ctx context.Context, resource string) ([]bound, error) {
	i, err := s.index(ctx)
	if err != nil {
		return nil, err
	}
	own := i.byResource[resource]
	switch {
	case len(i.forAll) == 0:
		return own, nil
	case len(own) == 0:
		return i.forAll, nil
	}
	all := slices.Concat(own, i.forAll)
	slices.SortFunc(all, byName)
	return all, nil
}

// index returns the current index. Until the informers have synced, it reads from the API server, so
// that no write bypasses a policy.
func (s *source) index(ctx context.Context) (*index, error) {
	versions := [2]string{s.policies.version(), s.bindings.version()}
	cached := versions[0] != "" && versions[1] != ""
	if i := s.current.Load(); cached && i != nil && i.versions == versions {
		return i, nil
	}
	bindings, err := s.bindings.list(ctx, cached)
	var policies []any
	if len(bindings) > 0 {
		policies, err = s.policies.list(ctx, cached)
	}
	if err != nil {
		return nil, fmt.Errorf("list admission policies: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.current.Load()
	if !cached || i == nil || i.versions != versions { // another write may have been faster
		i = newIndex(s.policies.parse(policies), s.bindings.parse(bindings))
		i.versions = versions
		s.current.Store(i)
	}
	return i, nil
}

func newIndex(policies []*policy, bindings []*binding) *index {
	slices.SortFunc(policies, func(a, b *policy) int { return cmp.Compare(a.name, b.name) })
	slices.SortFunc(bindings, func(a, b *binding) int { return cmp.Compare(a.name, b.name) })
	byPolicy := map[string][]*binding{}
	for _, b := range bindings {
		byPolicy[b.policyName] = append(byPolicy[b.policyName], b)
	}
	i := &index{byResource: map[string][]bound{}}
	for _, p := range policies {
		b := bound{p, byPolicy[p.name]}
		switch resources := p.resources(); {
		case b.bindings == nil:
		case slices.Contains(resources, "*"):
			i.forAll = append(i.forAll, b)
		default:
			for _, r := range resources {
				i.byResource[r] = append(i.byResource[r], b)
			}
		}
	}
	return i
}

// resources returns the resources in the policy's rules, without subresources and duplicates.
func (p *policy) resources() []string {
	var list []string
	for _, rule := range p.match.resources.ResourceRules {
		for _, r := range rule.Resources {
			r, _, _ = strings.Cut(r, "/")
			list = append(list, r)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// objects are the policies or the bindings of one kind, each parsed to a T.
type objects[T any] struct {
	informer cache.SharedIndexInformer
	direct   func(context.Context) (runtime.Object, error)
	new      func(any) T
	parsed   map[generation]T
}

// generation identifies the spec of an object.
type generation struct {
	uid    types.UID
	number int64
}

func newObjects[T, O any, L runtime.Object](informer cache.SharedIndexInformer, list func(context.Context, metav1.ListOptions) (L, error), parse func(*O) T) *objects[T] {
	return &objects[T]{
		informer: informer,
		direct:   func(ctx context.Context) (runtime.Object, error) { return list(ctx, metav1.ListOptions{}) },
		new:      func(obj any) T { return parse(obj.(*O)) },
	}
}

// version changes whenever the cache does, and is "" while that is incomplete. Unlike an event
// handler, it needs no goroutines.
func (o *objects[T]) version() string {
	if !o.informer.HasSynced() {
		return ""
	}
	return o.informer.GetStore().LastStoreSyncResourceVersion()
}

func (o *objects[T]) list(ctx context.Context, cached bool) ([]any, error) {
	if cached {
		return o.informer.GetStore().List(), nil
	}
	list, err := o.direct(ctx)
	if err != nil {
		return nil, err
	}
	var items []any
	err = meta.EachListItemWithAlloc(list, func(obj runtime.Object) error { items = append(items, obj); return nil })
	return items, err
}

// parse parses the objects whose spec has changed since the last call, and forgets those that are gone.
func (o *objects[T]) parse(list []any) []T {
	out, parsed := make([]T, len(list)), make(map[generation]T, len(list))
	for i, obj := range list {
		m := obj.(metav1.Object)
		key := generation{m.GetUID(), m.GetGeneration()}
		var ok bool
		if out[i], ok = o.parsed[key]; !ok {
			out[i] = o.new(obj)
		}
		parsed[key] = out[i]
	}
	o.parsed = parsed
	return out
}

package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"skiff/store"
)

// Allowance limits the total weight of some resources' objects in each namespace. Informers keep objects
// decoded, so without it a tenant could fill the memory with objects that are each within the limits.
type Allowance struct {
	// What names the objects in errors.
	What string
	// Resources is nil for all that no earlier allowance has.
	Resources []schema.GroupResource
	Bytes     int64
	// Object, unless it is 0, lowers the limit for one built-in object, which controllers have several copies of.
	Object int64
}

// SetAllowances must be called before the first write. Without any, namespaces are not limited.
func (r *Registry) SetAllowances(list []Allowance) { r.allowances = list }

// allowanceOf returns nil if a resource has none.
func (r *Registry) allowanceOf(res *Resource) *Allowance {
	resource := ptr.Deref(res.StoredAs, res.GroupResource())
	for i := range r.allowances {
		if a := &r.allowances[i]; res.Namespaced && (a.Resources == nil || slices.Contains(a.Resources, resource)) {
			return a
		}
	}
	return nil
}

// usage is what a namespace uses of an allowance, as far as this server knows. It does not follow deletions,
// nor the writes of other servers. Instead, it counts the stored objects before it rejects a write, and
// whenever it has admitted a sixteenth of the allowance. Most namespaces are never counted.
type usage struct {
	mu sync.Mutex
	// stored is the result of the last count, and admitted the growth since. writing is the growth that
	// the next count may not find yet.
	stored, admitted, writing int64
	// nextCount keeps the rejected writes of a large namespace from using a whole CPU.
	nextCount time.Time
}

type usageKey struct {
	allowance *Allowance
	namespace string
}

func (r *Registry) usageOf(ctx context.Context, key usageKey) *usage {
	r.usagesMu.Lock()
	defer r.usagesMu.Unlock()
	if r.usages[key] == nil {
		if len(r.usages) >= r.usagesLimit {
			r.forgetDeletedNamespaces(ctx)
		}
		r.usages[key] = &usage{}
	}
	return r.usages[key]
}

// forgetDeletedNamespaces runs whenever the usages have doubled, because another server may have deleted a namespace.
func (r *Registry) forgetDeletedNamespaces(ctx context.Context) {
	kept := map[usageKey]*usage{}
	for key, u := range r.usages {
		if _, _, err := r.backend.Get(ctx, Key(corev1.Resource("namespaces"), "", key.namespace), store.ReadOptions{Stale: true}); !errors.Is(err, store.ErrNotFound) {
			kept[key] = u
		}
	}
	r.usages, r.usagesLimit = kept, 2*len(kept)+32
}

// charge charges the namespace for replacing before, nil for a new object, with value. The caller calls done
// after the write. A write that makes nothing heavier always succeeds, and existing objects can grow a
// quarter beyond the allowance, so that a full namespace keeps working.
func (s *Store) charge(ctx context.Context, obj Object, value, before []byte, h Hooks) (done func(), err error) {
	n := s.weigh(value)
	growth := n - s.weigh(before)
	limited := h.Limited && growth > h.slack
	a, namespace, most := s.reg.allowanceOf(s.res), obj.GetNamespace(), s.res.MaxWeight(maxWeight)
	if namespace == metav1.NamespaceSystem || namespace == corev1.NamespaceNodeLease {
		a = nil
	}
	if a != nil && a.Object > 0 && s.Protobuf() {
		most = min(most, a.Object)
	}
	if limited && n > most {
		return nil, TooHeavy(fmt.Sprintf("%s %q", s.gr, obj.GetName()), most)
	}
	if growth <= 0 || a == nil {
		return func() {}, nil
	}
	limit := a.Bytes
	if before != nil {
		limit += limit / 4
	}
	u := s.reg.usageOf(ctx, usageKey{a, namespace})
	u.mu.Lock()
	defer u.mu.Unlock()
	exceeded := func() bool { return limited && u.stored+u.admitted+growth > limit }
	if limited && (exceeded() || u.admitted+growth > a.Bytes/16) && !time.Now().Before(u.nextCount) {
		if err := s.reg.count(ctx, a, namespace, u); err != nil {
			return nil, s.apiError(err, obj.GetName())
		}
	}
	if exceeded() {
		return nil, apierrors.NewForbidden(s.gr, obj.GetName(), fmt.Errorf(
			"the %s of namespace %s would take more than %d MiB of memory: delete some, use another namespace, or raise --namespace-memory on the servers",
			a.What, namespace, a.Bytes>>20))
	}
	u.admitted, u.writing = u.admitted+growth, u.writing+growth
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.writing -= growth
	}, nil
}

// count weighs the stored objects, without copying or decoding them.
func (r *Registry) count(ctx context.Context, a *Allowance, namespace string, u *usage) error {
	var stores []*Store
	r.mu.RLock()
	for _, s := range r.stores {
		if s.newHub != nil && s.res.StoredAs == nil && r.allowanceOf(s.res) == a {
			stores = append(stores, s)
		}
	}
	r.mu.RUnlock()
	begin, stored := time.Now(), int64(0)
	for _, s := range stores {
		add := func(_ string, value []byte, _ int64) bool { stored += s.weigh(value); return false }
		if _, err := r.backend.List(ctx, s.prefix+namespace+"/", store.ListOptions{Stale: true, Filter: add}); err != nil {
			return err
		}
	}
	u.stored, u.admitted = stored, u.writing
	if took := time.Since(begin); took > 250*time.Millisecond {
		u.nextCount = time.Now().Add(4 * took)
	}
	return nil
}

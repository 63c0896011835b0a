package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/store"
)

// Committer lets admission replace other objects in the transaction of a write. It calls commit until
// the write is stored, or returns an error; commit stores nothing and returns false if one of the
// others is no longer at its resourceVersion. The others are neither admitted nor validated.
type Committer = func(ctx context.Context, commit func(resource schema.GroupResource, others ...runtime.Object) (stored bool, err error)) error

var errOtherChanged = errors.New("another object of the transaction has changed")

// commitThrough is commit, through the Committer of the hooks if they have one.
func (s *Store) commitThrough(ctx context.Context, h Hooks, op store.Op, obj, old Object) (int64, error) {
	var committer Committer
	if h.Committer != nil {
		committer = h.Committer()
	}
	if committer == nil {
		return s.commit(ctx, op, obj, old)
	}
	var revision int64
	err := committer(ctx, func(resource schema.GroupResource, others ...runtime.Object) (bool, error) {
		ops, err := s.reg.replacements(ctx, resource, others)
		if err != nil {
			return false, err
		}
		if revision, err = s.commit(ctx, op, obj, old, ops...); errors.Is(err, errOtherChanged) {
			return false, nil
		}
		return err == nil, err
	})
	return revision, err
}

// replacements returns the operations that replace objects if they are still at their
// resourceVersions.
func (r *Registry) replacements(ctx context.Context, resource schema.GroupResource, objects []runtime.Object) ([]store.Op, error) {
	s, ok := r.Store(resource)
	if !ok {
		return nil, fmt.Errorf("update %s: unknown resource", resource)
	}
	ops := make([]store.Op, len(objects))
	for i := range objects {
		obj := objects[i].(Object)
		revision, err := strconv.ParseInt(obj.GetResourceVersion(), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("update %s %s: %w", resource, obj.GetName(), err)
		}
		value, err := s.codec.encode(ctx, obj)
		if err != nil {
			return nil, fmt.Errorf("update %s %s: %w", resource, obj.GetName(), err)
		}
		ops[i] = store.Op{Key: s.key(obj.GetNamespace(), obj.GetName()), Value: value, Expect: revision}
	}
	return ops, nil
}

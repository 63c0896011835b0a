package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/seconds"
	"skiff/store"
)

// deletion is the effect of a delete request on one object.
type deletion int

const (
	// pending means that the object is already being deleted and nothing changes.
	pending deletion = iota
	// mark means that the object is updated with a deletion timestamp and kept for now.
	mark
	// remove means that the object is removed immediately.
	remove
)

// Remove deletes an object as far as its grace period and finalizers allow.
func (s *Store) Remove(ctx context.Context, namespace, name string, h Hooks, opts *metav1.DeleteOptions) (WriteResult, error) {
	key := s.key(namespace, name)
	item, _, err := s.reg.backend.Get(ctx, key, store.ReadOptions{})
	if err != nil {
		return WriteResult{}, s.apiError(err, name)
	}
	for {
		w, err := s.removeOnce(ctx, key, item, h, opts.DeepCopy())
		var conflict *store.ConflictError
		if !errors.As(err, &conflict) {
			return w, s.apiError(err, name)
		}
		if item = conflict.Current; item.Revision == 0 {
			return WriteResult{}, apierrors.NewNotFound(s.gr, name)
		}
		if ctx.Err() != nil {
			return WriteResult{}, s.apiError(ctx.Err(), name)
		}
	}
}

func (s *Store) removeOnce(ctx context.Context, key string, item store.Item, h Hooks, opts *metav1.DeleteOptions) (WriteResult, error) {
	obj, err := s.decodeFor(ctx, key, item)
	if err != nil {
		return WriteResult{}, apierrors.NewInternalError(err)
	}
	what, err := s.planDeletion(obj, opts)
	if err != nil || what == pending {
		return WriteResult{Object: obj, Revision: item.Revision}, err
	}
	old, err := s.decodeFor(ctx, key, item)
	if err != nil {
		return WriteResult{}, apierrors.NewInternalError(err)
	}
	if err := h.validate(ctx, nil, old); err != nil {
		return WriteResult{}, err
	}
	dryRun := len(opts.DryRun) > 0
	if what == mark {
		w, err := s.replace(ctx, key, item, obj, old, Hooks{}, UpdateOptions{DryRun: dryRun})
		return w, err
	}
	if !dryRun {
		op := store.Op{Key: key, Expect: item.Revision, Volatile: s.res.TTL > 0}
		if _, err := s.commit(ctx, op, nil, old); err != nil {
			return WriteResult{}, err
		}
	}
	return WriteResult{Object: obj, Revision: item.Revision, Deleted: true}, nil
}

// planDeletion returns the effect of a delete on obj and updates obj's metadata accordingly.
func (s *Store) planDeletion(obj Object, opts *metav1.DeleteOptions) (deletion, error) {
	if err := s.checkPreconditions(obj, opts.Preconditions); err != nil {
		return pending, err
	}
	if g := opts.GracePeriodSeconds; g != nil && *g < 0 {
		opts.GracePeriodSeconds = ptr.To[int64](1)
	}
	begins := obj.GetDeletionTimestamp() == nil
	graceful, going := s.grace(obj, opts)
	if going {
		return pending, nil
	}
	s.setPropagation(obj, opts)
	held := len(obj.GetFinalizers()) > 0 || s.res.Strategy.HoldsDeletion != nil && s.res.Strategy.HoldsDeletion(obj)
	if begins && s.res.Strategy.PrepareDelete != nil {
		s.res.Strategy.PrepareDelete(obj)
	}
	switch {
	case held && !graceful:
		s.markDeleted(obj)
		return mark, nil
	case held, graceful && *opts.GracePeriodSeconds > 0:
		return mark, nil
	}
	return remove, nil
}

func (s *Store) checkPreconditions(obj Object, p *metav1.Preconditions) error {
	if p == nil {
		return nil
	}
	gr := schema.GroupResource{Group: s.gr.Group, Resource: s.res.Kind}
	if p.UID != nil && *p.UID != obj.GetUID() {
		return apierrors.NewConflict(gr, obj.GetName(), fmt.Errorf("the UID in the precondition (%s) does not match the UID in record (%s). "+
			"The object might have been deleted and then recreated", *p.UID, obj.GetUID()))
	}
	if p.ResourceVersion != nil && *p.ResourceVersion != obj.GetResourceVersion() {
		return apierrors.NewConflict(gr, obj.GetName(), fmt.Errorf("the ResourceVersion in the precondition (%s) does not match the ResourceVersion in record (%s). "+
			"The object might have been modified", *p.ResourceVersion, obj.GetResourceVersion()))
	}
	return nil
}

// grace starts or shortens a graceful deletion. going reports whether a deletion is already in
// progress that opts does not shorten.
func (s *Store) grace(obj Object, opts *metav1.DeleteOptions) (graceful, going bool) {
	if s.res.Strategy.Grace == nil {
		return false, false
	}
	if obj.GetDeletionTimestamp() != nil {
		return s.shortenGrace(obj, opts)
	}
	period := s.res.Strategy.Grace(obj, opts)
	opts.GracePeriodSeconds = &period
	deleted := metav1.NewTime(s.reg.timestamp().Add(seconds.Duration(period)))
	obj.SetDeletionTimestamp(&deleted)
	obj.SetDeletionGracePeriodSeconds(&period)
	bumpGeneration(obj)
	return true, false
}

func (s *Store) shortenGrace(obj Object, opts *metav1.DeleteOptions) (graceful, going bool) {
	have := obj.GetDeletionGracePeriodSeconds()
	if have == nil || *have == 0 {
		return false, false
	}
	if opts.GracePeriodSeconds == nil || *opts.GracePeriodSeconds >= *have {
		return false, true
	}
	period := *opts.GracePeriodSeconds
	deleted := metav1.NewTime(obj.GetDeletionTimestamp().Add(seconds.Duration(period) - seconds.Duration(*have)))
	if now := s.reg.timestamp(); deleted.Before(&now) {
		// A deletion deadline is never in the past. If a component has to confirm the deletion,
		// it gets the minimum grace period of one second.
		deleted = now
		if period != 0 {
			period = 1
		}
	}
	obj.SetDeletionTimestamp(&deleted)
	obj.SetDeletionGracePeriodSeconds(&period)
	return true, false
}

// markDeleted sets the deletion timestamp of an object that has no grace period but cannot be
// removed yet, for example because of finalizers.
func (s *Store) markDeleted(obj Object) {
	now := s.reg.timestamp()
	if t := obj.GetDeletionTimestamp(); t == nil {
		bumpGeneration(obj)
		obj.SetDeletionTimestamp(&now)
	} else if t.After(now.Time) {
		obj.SetDeletionTimestamp(&now)
	}
	if s.res.Strategy.HoldsDeletion == nil { // namespaces have no grace period
		obj.SetDeletionGracePeriodSeconds(ptr.To[int64](0))
	}
}

func bumpGeneration(obj Object) {
	if g := obj.GetGeneration(); g > 0 {
		obj.SetGeneration(g + 1)
	}
}

// setPropagation sets the finalizer that makes the garbage collector orphan the dependents or
// delete them first.
func (s *Store) setPropagation(obj Object, opts *metav1.DeleteOptions) {
	want := s.propagation(obj, opts)
	have := obj.GetFinalizers()
	if want == "" && len(have) == 0 {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(have), func(f string) bool {
		return f == metav1.FinalizerOrphanDependents || f == metav1.FinalizerDeleteDependents
	})
	if want != "" {
		kept = append(kept, want)
	}
	if len(kept) != len(have) || want != "" && !slices.Contains(have, want) {
		obj.SetFinalizers(kept)
	}
}

func (s *Store) propagation(obj Object, opts *metav1.DeleteOptions) (finalizer string) {
	if s.res.TTL > 0 {
		return "" // objects that expire have no dependents
	}
	//nolint:staticcheck // old clients still send orphanDependents
	if orphan := opts.OrphanDependents; orphan != nil {
		if *orphan {
			return metav1.FinalizerOrphanDependents
		}
		return ""
	}
	policy := s.res.Strategy.DefaultPropagation
	if opts.PropagationPolicy != nil {
		policy = *opts.PropagationPolicy
	} else {
		for _, f := range obj.GetFinalizers() {
			if f == metav1.FinalizerOrphanDependents || f == metav1.FinalizerDeleteDependents {
				return f
			}
		}
	}
	switch policy {
	case metav1.DeletePropagationOrphan:
		return metav1.FinalizerOrphanDependents
	case metav1.DeletePropagationForeground:
		return metav1.FinalizerDeleteDependents
	}
	return ""
}

// Delete implements Objects.
func (s *Store) Delete(ctx context.Context, namespace, name string, opts *metav1.DeleteOptions) (runtime.Object, error) {
	opts = cmp.Or(opts, &metav1.DeleteOptions{})
	w, err := s.Remove(ctx, namespace, name, Hooks{}, opts)
	if err != nil {
		return nil, err
	}
	return s.DeleteResponse(w), nil
}

// DeleteResponse returns the API response to a delete.
func (s *Store) DeleteResponse(w WriteResult) runtime.Object {
	full := s.res.ReturnsDeleted || s.res.Strategy.Grace != nil || s.res.Strategy.HoldsDeletion != nil
	if !w.Deleted || full {
		return w.Object
	}
	return &metav1.Status{
		Status: metav1.StatusSuccess,
		Details: &metav1.StatusDetails{
			Name:  w.Object.GetName(),
			Group: s.gr.Group,
			Kind:  s.gr.Resource,
			UID:   w.Object.GetUID(),
		},
	}
}

const (
	// collectionBatch and collectionBytes limit one transaction of RemoveCollection.
	collectionBatch = 500
	collectionBytes = 1 << 20
	// collectionTime limits how long its objects wait for each other's admission. With a slow webhook, a request
	// would otherwise time out before it has deleted anything.
	collectionTime = 100 * time.Millisecond
)

// RemoveCollection deletes the listed objects in a few transactions and returns the list. It is
// not atomic. hooks returns the admission hooks for one object.
func (s *Store) RemoveCollection(ctx context.Context, list ListOptions, hooks func(name string) Hooks, opts *metav1.DeleteOptions) (List, error) {
	result, err := s.List(ctx, list)
	if err != nil {
		return List{}, err
	}
	items := result.Items
	for len(items) > 0 {
		n, err := s.removeBatch(ctx, items, hooks, opts)
		if err != nil {
			return List{}, err
		}
		items = items[n:]
	}
	return result, nil
}

// removeBatch deletes a batch from the start of items and returns its length. If an item is refused, those
// before it are still deleted.
func (s *Store) removeBatch(ctx context.Context, items []store.Item, hooks func(string) Hooks, opts *metav1.DeleteOptions) (int, error) {
	var ops []store.Op
	n, size, begin := 0, 0, time.Now()
	for n < len(items) && len(ops) < collectionBatch && size < collectionBytes && (n == 0 || time.Since(begin) < collectionTime) {
		if err := ctx.Err(); err != nil {
			return 0, s.apiError(err, "")
		}
		more, err := s.removeOps(ctx, ops, items[n], hooks, opts.DeepCopy())
		if err != nil {
			return 0, cmp.Or(s.commitRemovals(ctx, ops, items[:n], hooks, opts), err)
		}
		for _, op := range more[len(ops):] {
			size += len(op.Key) + len(op.Value)
		}
		ops = more
		n++
	}
	return n, s.commitRemovals(ctx, ops, items[:n], hooks, opts)
}

// commitRemovals writes the operations that delete the items.
func (s *Store) commitRemovals(ctx context.Context, ops []store.Op, items []store.Item, hooks func(string) Hooks, opts *metav1.DeleteOptions) error {
	if len(ops) == 0 || len(opts.DryRun) > 0 {
		return nil
	}
	_, err := s.reg.backend.Txn(ctx, ops...)
	if err == nil {
		s.observeRemovals(ctx, items)
	}
	if _, ok := errors.AsType[*store.ConflictError](err); !ok {
		return s.apiError(err, "")
	}
	// Some objects changed in the meantime, so delete them one by one.
	for _, item := range items {
		namespace, name := s.Name(item.Key)
		_, err := s.Remove(ctx, namespace, name, hooks(name), opts)
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// removeOps appends the operations that delete one item.
func (s *Store) removeOps(ctx context.Context, ops []store.Op, item store.Item, hooks func(string) Hooks, opts *metav1.DeleteOptions) ([]store.Op, error) {
	obj, err := s.decodeFor(ctx, item.Key, item)
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}
	what, err := s.planDeletion(obj, opts)
	if err != nil || what == pending {
		return ops, err
	}
	h := hooks(obj.GetName())
	var old Object
	if h.Validate != nil || s.res.Strategy.Reservations != nil || what == mark {
		if old, err = s.decodeFor(ctx, item.Key, item); err != nil {
			return nil, apierrors.NewInternalError(err)
		}
	}
	if err := h.validate(ctx, nil, old); err != nil {
		return nil, err
	}
	if what == mark {
		value, err := s.codec.encode(ctx, obj)
		if err != nil {
			return nil, apierrors.NewInternalError(err)
		}
		if bytes.Equal(value, item.Value) {
			return ops, nil
		}
		return append(ops, store.Op{Key: item.Key, Value: value, Expect: item.Revision, Volatile: s.volatile(obj, old)}), nil
	}
	ops = append(ops, store.Op{Key: item.Key, Expect: item.Revision, Volatile: s.res.TTL > 0})
	if s.res.Strategy.Reservations != nil {
		ops, _, err = s.reservationOps(ops, nil, old)
	}
	return ops, err
}

package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/store"
)

// Change returns the updated object. old is nil if the object does not exist, and must not be
// modified. Change is called again after a conflict and must return a new object each time.
type Change func(ctx context.Context, old Object) (Object, error)

// UpdateOptions are the options of Store.Update.
type UpdateOptions struct {
	// Strategy is the subresource's strategy; nil means the resource's own.
	Strategy *Strategy
	// Create allows creating a missing object even if the strategy does not.
	Create bool
	// UID, if not empty, must be the UID of the existing object.
	UID    types.UID
	DryRun bool
	// Creating, if not nil, authorizes the creation of a missing object.
	Creating func(ctx context.Context) error
	// CreateHooks replace the hooks if the object is created.
	CreateHooks Hooks
	// SkipDefaults, if not nil, reports whether the changed object only keeps the defaults that it
	// got from the Codec when it was read. Objects without a Codec get none then, so it is not
	// called for them.
	SkipDefaults func(obj, old Object) bool

	// retry is true after the first attempt.
	retry bool
}

// Update updates an object, or creates it if that is allowed.
func (s *Store) Update(ctx context.Context, namespace, name string, change Change, h Hooks, opts UpdateOptions) (WriteResult, error) {
	key := s.key(namespace, name)
	item, _, err := s.reg.backend.Get(ctx, key, store.ReadOptions{})
	if err != nil && !isNotFound(err) {
		return WriteResult{}, s.apiError(err, name)
	}
	for attempt := 1; ; attempt++ {
		opts.retry = attempt > 1
		w, err := s.updateOnce(ctx, key, name, item, change, h, opts)
		var conflict *store.ConflictError
		switch {
		case errors.Is(err, errReserved) && attempt < maxAllocateAttempts:
		case errors.As(err, &conflict):
			item = conflict.Current
		default:
			return w, s.apiError(err, name)
		}
		if ctx.Err() != nil {
			return WriteResult{}, s.apiError(ctx.Err(), name)
		}
	}
}

func (s *Store) updateOnce(ctx context.Context, key, name string, item store.Item, change Change, h Hooks, opts UpdateOptions) (WriteResult, error) {
	rules := cmp.Or(opts.Strategy, &s.res.Strategy)
	if item.Revision == 0 {
		if opts.Strategy != nil || !s.res.Strategy.CreateOnUpdate && !opts.Create {
			return WriteResult{}, apierrors.NewNotFound(s.gr, name)
		}
		return s.createOnUpdate(ctx, name, change, opts)
	}
	if h.Reserve != nil {
		if err := h.Reserve(s.weigh(item.Value)); err != nil {
			return WriteResult{}, err
		}
	}
	old, err := s.decodeFor(ctx, key, item)
	if err != nil {
		return WriteResult{}, apierrors.NewInternalError(err)
	}
	if opts.UID != "" && opts.UID != old.GetUID() {
		return WriteResult{}, s.uidConflict(name, opts.UID, old.GetUID())
	}
	obj, err := change(ctx, old)
	if err != nil {
		return WriteResult{}, err
	}
	if f := s.defaults(rules); f != nil && (s.res.Codec == nil || opts.SkipDefaults == nil || !opts.SkipDefaults(obj, old)) {
		f(obj)
	}
	if err := s.prepareUpdate(ctx, rules, obj, old, h); err != nil {
		return WriteResult{}, err
	}
	warn(ctx, rules, obj, old)
	if err := h.validate(ctx, obj, old); err != nil {
		return WriteResult{}, err
	}
	if old.GetDeletionTimestamp() != nil && len(obj.GetFinalizers()) < len(old.GetFinalizers()) || rules.Frees != nil && rules.Frees(obj) {
		ctx = store.WithReserve(ctx)
	}
	if s.deletionDone(obj, old) {
		return s.removeOnUpdate(ctx, key, item.Revision, obj, old, opts.DryRun)
	}
	return s.replace(ctx, key, item, obj, old, h, opts)
}

// prepareUpdate performs the steps from mutating admission to validation.
func (s *Store) prepareUpdate(ctx context.Context, rules *Strategy, obj, old Object, h Hooks) error {
	dedupOwners(ctx, obj, duplicateOwners)
	if err := h.admit(ctx, obj, old); err != nil {
		return err
	}
	dedupOwners(ctx, obj, duplicateOwnersAfterAdmission)
	if err := s.checkVersion(obj, old); err != nil {
		return err
	}
	obj.SetGeneration(old.GetGeneration())
	if f := rules.PrepareUpdate; f != nil {
		f(ctx, obj, old)
	}
	keepMetadata(obj, old)
	if rules.Generation && s.specChanged(obj, old) {
		obj.SetGeneration(old.GetGeneration() + 1)
	}
	if f := rules.Allocate; f != nil {
		if err := f(ctx, reader{s.reg}, obj, old); err != nil {
			return err
		}
	}
	return s.validateUpdate(ctx, rules, obj, old)
}

// defaults returns the defaulting function of a subresource's strategy, or else the
// resource's.
func (s *Store) defaults(rules *Strategy) func(Object) {
	if rules.Default != nil {
		return rules.Default
	}
	return s.res.Strategy.Default
}

func (s *Store) checkVersion(obj, old Object) error {
	version := obj.GetResourceVersion()
	if version == "" || version == "0" {
		if s.res.Strategy.AllowUnconditionalUpdate {
			obj.SetResourceVersion(old.GetResourceVersion())
			return nil
		}
		return apierrors.NewInvalid(schema.GroupKind{Group: s.gr.Group, Kind: s.gr.Resource}, obj.GetName(), field.ErrorList{
			field.Invalid(metadataPath.Child("resourceVersion"), 0, "must be specified for an update"),
		})
	}
	if version != old.GetResourceVersion() {
		if _, err := strconv.ParseUint(version, 10, 64); err != nil {
			return apierrors.NewBadRequest(fmt.Sprintf("metadata.resourceVersion: %v", err))
		}
		return apierrors.NewConflict(s.gr, obj.GetName(), errOptimisticLock)
	}
	return nil
}

func (s *Store) uidConflict(name string, want, have types.UID) error {
	return apierrors.NewConflict(s.gr, name, fmt.Errorf("Precondition failed: UID in precondition: %v, UID in object meta: %v", want, have))
}

func (s *Store) createOnUpdate(ctx context.Context, name string, change Change, opts UpdateOptions) (WriteResult, error) {
	if opts.UID != "" {
		return WriteResult{}, s.uidConflict(name, opts.UID, "")
	}
	obj, err := change(ctx, nil)
	if err != nil {
		return WriteResult{}, err
	}
	if opts.Creating != nil {
		if err := opts.Creating(ctx); err != nil {
			return WriteResult{}, err
		}
	}
	obj.SetResourceVersion("")
	w, err := s.Create(ctx, obj, opts.CreateHooks, opts.DryRun)
	if apierrors.IsAlreadyExists(err) {
		// The object was created concurrently: retry as an update.
		item, _, getErr := s.reg.backend.Get(ctx, s.key(obj.GetNamespace(), name), store.ReadOptions{})
		if getErr == nil {
			return WriteResult{}, &store.ConflictError{Current: item}
		}
	}
	return w, err
}

// deletionDone reports whether a requested deletion can be completed after this update.
func (s *Store) deletionDone(obj, old Object) bool {
	if old.GetDeletionTimestamp() == nil || len(obj.GetFinalizers()) > 0 {
		return false
	}
	if g := old.GetDeletionGracePeriodSeconds(); g != nil && *g != 0 {
		return false
	}
	return s.res.Strategy.HoldsDeletion == nil || !s.res.Strategy.HoldsDeletion(obj)
}

func (s *Store) removeOnUpdate(ctx context.Context, key string, revision int64, obj, old Object, dryRun bool) (WriteResult, error) {
	if !dryRun {
		op := store.Op{Key: key, Expect: revision, Volatile: s.res.TTL > 0}
		if _, err := s.commit(ctx, op, nil, old); err != nil {
			return WriteResult{}, err
		}
	}
	return WriteResult{Object: obj, Deleted: true}, nil
}

// replace writes obj over the item that old was decoded from. It skips the write if nothing
// changed.
func (s *Store) replace(ctx context.Context, key string, item store.Item, obj, old Object, h Hooks, opts UpdateOptions) (WriteResult, error) {
	value, err := s.encode(ctx, obj, item.Value, h)
	if err != nil {
		return WriteResult{}, err
	}
	if bytes.Equal(value, item.Value) || s.revertTimes(ctx, obj, old, value, item.Value) {
		return s.writeResult(obj, item.Value, item.Revision), nil
	}
	done, err := s.charge(ctx, obj, value, item.Value, h)
	if err != nil {
		return WriteResult{}, err
	}
	defer done()
	if opts.DryRun {
		return s.writeResult(obj, nil, item.Revision), nil
	}
	op := store.Op{Key: key, Value: value, Expect: item.Revision, Volatile: s.volatile(obj, old)}
	// A request waits only once. Of many for the same object, only one would succeed after each wait.
	op.Patient = op.Volatile && !opts.retry && s.res.Patient != nil && s.res.Patient(obj)
	revision, err := s.commitThrough(ctx, h, op, obj, old)
	if err != nil {
		return WriteResult{}, err
	}
	return s.writeResult(obj, value, revision), nil
}

// modifySlack lets the pods of a full namespace be bound and evicted. A binding can also add annotations.
const modifySlack = 2 << 10

// Modify implements Objects.
func (s *Store) Modify(ctx context.Context, namespace, name string, rules *Strategy, change func(Object) error) (Object, error) {
	w, err := s.Update(ctx, namespace, name, func(_ context.Context, old Object) (Object, error) {
		obj := old.DeepCopyObject().(Object)
		return obj, change(obj)
	}, Hooks{Limited: true, slack: modifySlack}, UpdateOptions{Strategy: rules})
	return w.Object, err
}

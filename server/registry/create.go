package registry

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/store"
)

// maxNameAttempts is how often a name is generated before a collision is reported. Eight
// attempts allow a million names per prefix with a 0.1% risk of collision (KEP-4420).
const maxNameAttempts = 8

// maxAllocateAttempts limits how often Allocate is called for one write.
const maxAllocateAttempts = 16

// errVersionSet is upstream's error for a create with a resourceVersion.
var errVersionSet = &apierrors.StatusError{ErrStatus: metav1.Status{
	Status: metav1.StatusFailure, Code: http.StatusInternalServerError, Message: "resourceVersion should not be set on objects to be created",
}}

// Hooks are the steps that the API server adds to a write. Any may be nil. old is nil on create.
type Hooks struct {
	// Admit may change obj in place.
	Admit func(ctx context.Context, obj, old Object) error
	// Validate returns an error to reject the write. obj is nil on delete.
	Validate func(ctx context.Context, obj, old Object) error
	// Committer returns the Committer of the create or update that Validate has just accepted, or nil.
	Committer func() Committer
	// Shrink may remove what is dispensable from an object that is too large, in place.
	Shrink func(obj Object)
	// Reserve is called with the weight of the stored object before an update decodes it.
	Reserve func(weight int64) error
	// Limited rejects a write that makes the object or its namespace too heavy; see Allowance.
	Limited bool
	// slack is the growth that is not limited.
	slack int64
}

func (h Hooks) admit(ctx context.Context, obj, old Object) error {
	if h.Admit == nil {
		return nil
	}
	return h.Admit(ctx, obj, old)
}

func (h Hooks) validate(ctx context.Context, obj, old Object) error {
	if h.Validate == nil {
		return nil
	}
	return h.Validate(ctx, obj, old)
}

// WriteResult is the result of a write.
type WriteResult struct {
	// Object is the object after the write, or before it if the write removed the object. Its
	// resourceVersion is set.
	Object Object
	// Value is the encoded object, or nil if the write didn't need it.
	Value    []byte
	Revision int64
	Created  bool
	// Deleted is set if the write removed the object.
	Deleted bool
}

func (s *Store) writeResult(obj Object, value []byte, revision int64) WriteResult {
	if revision > 0 {
		obj.SetResourceVersion(strconv.FormatInt(revision, 10))
	}
	return WriteResult{Object: obj, Value: value, Revision: revision}
}

// Create stores a new object in its namespace, which must be the request's. Mutating admission
// may be external and cannot move the object to another namespace. Create modifies obj.
func (s *Store) Create(ctx context.Context, obj Object, h Hooks, dryRun bool) (WriteResult, error) {
	if f := s.res.Strategy.Default; f != nil {
		f(obj)
	}
	dedupOwners(ctx, obj, duplicateOwners)
	wipeSystemFields(obj)
	namespace := obj.GetNamespace()
	if err := h.admit(ctx, obj, nil); err != nil {
		return WriteResult{}, err
	}
	if err := MatchNamespace(namespace, obj); err != nil {
		return WriteResult{}, err
	}
	wipeSystemFields(obj)
	dedupOwners(ctx, obj, duplicateOwnersAfterAdmission)
	return s.create(ctx, obj, h, dryRun)
}

// create performs the steps after mutating admission.
func (s *Store) create(ctx context.Context, obj Object, h Hooks, dryRun bool) (WriteResult, error) {
	generated := obj.GetName() == "" && obj.GetGenerateName() != ""
	if !generated && s.res.Strategy.Allocate == nil {
		return s.createOnce(ctx, obj, h, dryRun)
	}
	names, claims := 1, 1
	for {
		w, err := s.createOnce(ctx, obj.DeepCopyObject().(Object), h, dryRun)
		switch {
		case errors.Is(err, errReserved) && claims < maxAllocateAttempts:
			claims++
		case generated && apierrors.IsAlreadyExists(err) && names < maxNameAttempts:
			names++
		default:
			return w, err
		}
	}
}

func (s *Store) createOnce(ctx context.Context, obj Object, h Hooks, dryRun bool) (WriteResult, error) {
	rules := &s.res.Strategy
	generated := obj.GetName() == "" && obj.GetGenerateName() != ""
	s.fillSystemFields(obj)
	if f := rules.PrepareCreate; f != nil {
		f(ctx, obj)
	}
	if f := rules.Allocate; f != nil {
		if err := f(ctx, reader{s.reg}, obj, nil); err != nil {
			return WriteResult{}, s.apiError(err, obj.GetName())
		}
	}
	if err := s.validateCreate(ctx, obj); err != nil {
		return WriteResult{}, err
	}
	warn(ctx, rules, obj, nil)
	if err := h.validate(ctx, obj, nil); err != nil {
		return WriteResult{}, err
	}
	// This comes last, as upstream: a client that may not create the object is told that.
	if v := obj.GetResourceVersion(); v != "" && v != "0" {
		return WriteResult{}, errVersionSet
	}
	obj.SetResourceVersion("")
	value, err := s.encode(ctx, obj, nil, h)
	if err != nil {
		return WriteResult{}, err
	}
	done, err := s.charge(ctx, obj, value, nil, h)
	if err != nil {
		return WriteResult{}, err
	}
	defer done()
	if f := rules.MayCreate; f != nil {
		if err := f(ctx, obj); err != nil {
			return WriteResult{}, err
		}
	}
	key := s.key(obj.GetNamespace(), obj.GetName())
	if dryRun {
		current, _, err := s.reg.backend.Get(ctx, key, store.ReadOptions{})
		if err == nil {
			return WriteResult{}, s.alreadyExists(obj.GetName(), generated, current)
		}
		if !isNotFound(err) {
			return WriteResult{}, s.apiError(err, obj.GetName())
		}
		w := s.writeResult(obj, nil, 0)
		w.Created = true
		return w, nil
	}
	op := store.Op{Key: key, Value: value, Volatile: s.volatile(obj, nil)}
	revision, err := s.commitThrough(ctx, h, op, obj, nil)
	if conflict, ok := errors.AsType[*store.ConflictError](err); ok && conflict.Op == 0 {
		return WriteResult{}, s.alreadyExists(obj.GetName(), generated, conflict.Current)
	}
	if err != nil {
		return WriteResult{}, s.apiError(err, obj.GetName())
	}
	w := s.writeResult(obj, value, revision)
	w.Created = true
	return w, nil
}

func (s *Store) alreadyExists(name string, generated bool, current store.Item) error {
	err := apierrors.NewAlreadyExists(s.gr, name)
	if generated {
		err = apierrors.NewGenerateNameConflict(s.gr, name, 1)
	}
	var m metav1.ObjectMeta
	if len(current.Value) > 0 && s.codec.metadata(current.Value, &m) == nil && m.DeletionTimestamp != nil {
		err.ErrStatus.Message = "object is being deleted: " + err.ErrStatus.Message
	}
	return err
}

func (s *Store) volatile(obj, old Object) bool {
	return s.res.Volatile != nil && s.res.Volatile(obj, old)
}

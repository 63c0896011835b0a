package registry

import (
	"bytes"
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/server/api/weight"
)

const (
	// maxObjectSize limits the encoded size of an object, like --max-request-bytes of etcd.
	maxObjectSize = 3 << 19
	// deletionHeadroom is how much larger an object may get while it is being deleted. Without
	// room for the deletion timestamp and for changes of status and finalizers, a large object
	// could never be deleted.
	deletionHeadroom = 4 << 10
)

// encode returns the value to store for an object. before is the value that it replaces.
func (s *Store) encode(ctx context.Context, obj Object, before []byte, h Hooks) ([]byte, error) {
	value, err := s.codec.encode(ctx, obj)
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}
	if err = s.checkSize(obj, value, before); err != nil && h.Shrink != nil {
		h.Shrink(obj)
		return s.encode(ctx, obj, before, Hooks{})
	}
	return value, err
}

// checkSize returns an error if the encoded object is too large. Objects that are being deleted
// may exceed the limit; see deletionHeadroom.
func (s *Store) checkSize(obj Object, value, before []byte) error {
	most := maxObjectSize
	if obj.GetDeletionTimestamp() != nil {
		most = max(most, len(before)) + deletionHeadroom
	}
	if len(value) <= most || bytes.Equal(value, before) {
		return nil
	}
	return apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("%s %q is too large: %d bytes, the limit is %d", s.gr, obj.GetName(), len(value), maxObjectSize))
}

const (
	// objectWeight is what caches, their indexes and the garbage collector need for any object.
	objectWeight = 1 << 10
	maxWeight    = objectWeight + weight.Max
)

// weigh returns the weight of a stored value, 0 for nil. Skiff only keeps custom resources as Go types, if at all.
func (s *Store) weigh(value []byte) int64 {
	switch {
	case value == nil:
		return 0
	case s.Protobuf():
		return objectWeight + weight.Protobuf(value, s.hub)
	}
	return objectWeight + 2*int64(len(value))
}

// MaxWeight returns the resource's equivalent of a limit in package weight.
func (r *Resource) MaxWeight(usual int64) int64 {
	if r.Heavy {
		return 8 * usual
	}
	return usual
}

// TooHeavy returns the error for something whose weight exceeds a limit.
func TooHeavy(what string, limit int64) error {
	return apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("%s has too many items in its lists and maps: it would take more than %d MiB of memory", what, limit>>20))
}

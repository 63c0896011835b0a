package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"skiff/store"
)

// errReserved marks conflicts about a reservation that another object holds.
var errReserved = errors.New("already reserved")

type reservationError struct{ error }

func (r reservationError) Unwrap() error        { return r.error }
func (r reservationError) Is(target error) bool { return target == errReserved }

// write stores an object and its changed reservations in one transaction, and returns the
// object's revision. obj is nil on delete, old is nil on create. The transaction also has the
// others, whose conflicts are errOtherChanged.
func (s *Store) write(ctx context.Context, op store.Op, obj, old Object, others ...store.Op) (int64, error) {
	if s.res.Strategy.Reservations == nil && len(others) == 0 {
		revisions, err := s.reg.backend.Txn(ctx, op)
		if err != nil {
			return 0, err
		}
		return revisions[0], nil
	}
	ops, made, err := s.reservationOps([]store.Op{op}, obj, old)
	if err != nil {
		return 0, err
	}
	revisions, err := s.reg.backend.Txn(ctx, append(ops, others...)...)
	var conflict *store.ConflictError
	if errors.As(err, &conflict) && conflict.Op >= len(ops) {
		return 0, errOtherChanged
	}
	if errors.As(err, &conflict) && conflict.Op > 0 && conflict.Op <= len(made) {
		claim := made[conflict.Op-1]
		return 0, reservationError{apierrors.NewConflict(s.gr, holderName(obj, old), fmt.Errorf("%s: %s", claim.Key, claim.What))}
	}
	if err != nil {
		return 0, err
	}
	return revisions[0], nil
}

func holderName(obj, old Object) string {
	if obj != nil {
		return obj.GetName()
	}
	return old.GetName()
}

// reservationOps appends to ops the changes of the reservations between old and obj: first the
// new ones, which it also returns, then the removed ones.
func (s *Store) reservationOps(ops []store.Op, obj, old Object) ([]store.Op, []Reservation, error) {
	before, after := s.reservations(old), s.reservations(obj)
	var made []Reservation
	for _, c := range after {
		if hasReservation(before, c.Key) {
			continue
		}
		value, err := s.reservationValue(c, obj)
		if err != nil {
			return nil, nil, err
		}
		made = append(made, c)
		ops = append(ops, store.Op{Key: c.Key, Value: value})
	}
	for _, c := range before {
		if !hasReservation(after, c.Key) {
			ops = append(ops, store.Op{Key: c.Key, Expect: store.AnyRevision})
		}
	}
	return ops, made, nil
}

func (s *Store) reservations(obj Object) []Reservation {
	if obj == nil || s.res.Strategy.Reservations == nil {
		return nil
	}
	return s.res.Strategy.Reservations(obj)
}

func hasReservation(claims []Reservation, key string) bool {
	return slices.ContainsFunc(claims, func(c Reservation) bool { return c.Key == key })
}

func (s *Store) reservationValue(c Reservation, holder Object) ([]byte, error) {
	if c.Object == nil {
		return []byte(s.key(holder.GetNamespace(), holder.GetName())), nil
	}
	if c.Object.GetUID() == "" {
		c.Object.SetUID(types.UID(uuid.NewUUID()))
		c.Object.SetCreationTimestamp(s.reg.timestamp())
	}
	return codecFor(c.Object).encode(context.Background(), c.Object)
}

package reconcile

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// IgnoreNotFound returns nil if err is a NotFound error, and err otherwise.
func IgnoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// IgnoreGone is like IgnoreNotFound for calls with the object's UID as a precondition. It also
// ignores conflicts, which mean that another object has the name now.
func IgnoreGone(err error) error {
	if apierrors.IsConflict(err) {
		return nil
	}
	return IgnoreNotFound(err)
}

// IsUnserved reports whether a NotFound error is about the resource, not the object. The object may
// then exist in another version.
func IsUnserved(err error) bool {
	var status apierrors.APIStatus
	if !apierrors.IsNotFound(err) || !errors.As(err, &status) {
		return false
	}
	details := status.Status().Details
	return apierrors.IsUnexpectedServerError(err) || details != nil && details.Name == ""
}

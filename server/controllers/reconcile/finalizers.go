package reconcile

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// NeedsFinalizer reports whether an object that is not being deleted lacks the finalizer.
func NeedsFinalizer(o metav1.Object, finalizer string) bool {
	return o.GetDeletionTimestamp() == nil && !slices.Contains(o.GetFinalizers(), finalizer)
}

// AwaitsFinalizer reports whether the object is being deleted and still has the finalizer.
func AwaitsFinalizer(o metav1.Object, finalizer string) bool {
	return o.GetDeletionTimestamp() != nil && slices.Contains(o.GetFinalizers(), finalizer)
}

// ToggleFinalizer adds the finalizer to the object if it lacks it, and removes it otherwise.
func ToggleFinalizer(o metav1.Object, finalizer string) {
	list := slices.Clone(o.GetFinalizers())
	if i := slices.Index(list, finalizer); i >= 0 {
		o.SetFinalizers(slices.Delete(list, i, i+1))
		return
	}
	o.SetFinalizers(append(list, finalizer))
}

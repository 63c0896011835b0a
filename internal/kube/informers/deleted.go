package informers

import "k8s.io/client-go/tools/cache"

// Deleted returns the object that was passed to an informer's delete handler. If the deletion was
// missed, this is the last known state, wrapped in a cache.DeletedFinalStateUnknown. Deleted
// returns false for an object of another type.
func Deleted[T any](obj any) (T, bool) {
	if unknown, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		obj = unknown.Obj
	}
	typed, ok := obj.(T)
	return typed, ok
}

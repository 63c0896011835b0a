package registry

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/store"
)

// AwaitObject returns nil when a resource has an object, or the error of ctx. It only reads keys, so it costs far less
// than an informer, and works for custom resources that are not defined yet.
func AwaitObject(ctx context.Context, s store.Store, resource schema.GroupResource) error {
	return await(ctx, s, KeyPrefix(resource), func(string) bool { return true })
}

// AwaitNamed is like AwaitObject for any of these objects in a namespace.
func AwaitNamed(ctx context.Context, s store.Store, resource schema.GroupResource, namespace string, names []string) error {
	prefix := Key(resource, namespace, "")
	return await(ctx, s, prefix, func(key string) bool { return slices.Contains(names, key[len(prefix):]) })
}

func await(ctx context.Context, s store.Store, prefix string, wanted func(key string) bool) error {
	return wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		// After an error of the store, for example a compaction, look again.
		w, err := s.Watch(prefix, s.Revision())
		if err != nil {
			return false, nil
		}
		defer w.Close()
		list, err := s.List(ctx, prefix, store.ListOptions{Stale: true, Limit: 1, Filter: func(key string, _ []byte, _ int64) bool {
			return wanted(key)
		}})
		found := err == nil && len(list.Items) > 0
		for err == nil && !found {
			var batch store.Batch
			batch, err = w.Next(ctx)
			found = slices.ContainsFunc(batch.Events, func(e *store.Event) bool { return wanted(e.Key) })
		}
		return found, nil
	})
}

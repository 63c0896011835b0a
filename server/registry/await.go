package registry

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/store"
)

// AwaitObject returns nil when a resource has an object, or the error of ctx. It only reads keys, so it costs far less
// than an informer, and works for custom resources that are not defined yet.
func AwaitObject(ctx context.Context, s store.Store, resource schema.GroupResource) error {
	prefix := KeyPrefix(resource)
	return wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		// After an error of the store, for example a compaction, look again.
		w, err := s.Watch(prefix, s.Revision())
		if err != nil {
			return false, nil
		}
		defer w.Close()
		list, err := s.List(ctx, prefix, store.ListOptions{ReadOptions: store.ReadOptions{Stale: true}, Limit: 1})
		found := err == nil && len(list.Items) > 0
		for err == nil && !found {
			var batch store.Batch
			batch, err = w.Next(ctx)
			found = len(batch.Events) > 0
		}
		return found, nil
	})
}

package registry_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/registry"
	"skiff/store"
	"skiff/store/storetest"
)

// forgetful is a store whose first watch fails.
type forgetful struct {
	store.Store
	failed bool
}

func (f *forgetful) Watch(prefix string, after int64) (store.Watcher, error) {
	if !f.failed {
		f.failed = true
		return nil, store.ErrCompacted
	}
	return f.Store.Watch(prefix, after)
}

func TestAwaitObject(t *testing.T) {
	toys := schema.GroupResource{Group: "example.com", Resource: "toys"}
	for name, c := range map[string]struct {
		before, after string
		want          error
	}{
		"exists":         {"toys.example.com/", "pods/", nil},
		"is created":     {"pods/", "toys.example.com/", nil},
		"a similar name": {"toys.example.com.au/", "toys/", context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := storetest.NewMemory(t)
				storetest.Fill(t, s, c.before, 1, 1)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				done := make(chan error)
				go func() { done <- registry.AwaitObject(ctx, &forgetful{Store: s}, toys) }()
				time.Sleep(10 * time.Second)
				storetest.Fill(t, s, c.after, 1, 1)
				if err := <-done; err != c.want {
					t.Errorf("%v, want %v", err, c.want)
				}
			})
		})
	}
}

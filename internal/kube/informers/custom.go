package informers

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/chans"
)

// Definitions tells which custom resources the API serves.
type Definitions interface {
	// ServedVersion returns a version in which a resource is served, "" if there is none.
	ServedVersion(ctx context.Context, r schema.GroupResource) (string, error)
	// Notify calls changed after a definition in an API group, or in any for "", has changed, until ctx ends. changed must not block.
	Notify(ctx context.Context, group string, changed func())
	// Policies returns the served resources whose objects may attach to routes, in the way of Gateway API.
	Policies(ctx context.Context) ([]schema.GroupResource, error)
}

// NewCustom returns an informer for a custom resource whose definition can come and go. While there is none,
// the informer is empty. It stores values of type *T, which must embed metav1.ObjectMeta and fit all versions. Objects that do
// not fit only have their metadata. The caller runs the informer.
func NewCustom[T any](client dynamic.Interface, definitions Definitions, r schema.GroupResource) cache.SharedIndexInformer {
	return NewConverted(client, definitions, r, func(u *unstructured.Unstructured) *T {
		u.SetManagedFields(nil)
		typed := new(T)
		if runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, typed) != nil {
			typed = new(T)
			_ = runtime.DefaultUnstructuredConverter.FromUnstructured(map[string]any{"metadata": u.Object["metadata"]}, typed) // the API server has validated it
		}
		return typed
	})
}

// NewConverted is like NewCustom, with a function that makes the values. It cannot fail, which would keep the informer from ever syncing.
func NewConverted[T any](client dynamic.Interface, definitions Definitions, r schema.GroupResource, convert func(*unstructured.Unstructured) *T) cache.SharedIndexInformer {
	lw := &customListWatch{client, definitions, r}
	informer := cache.NewSharedIndexInformer(lw, &unstructured.Unstructured{}, 0, cache.Indexers{})
	_ = informer.SetTransform(func(obj any) (any, error) { // fails only once it has run
		if u, ok := obj.(*unstructured.Unstructured); ok {
			return convert(u), nil
		}
		return obj, nil
	})
	return informer
}

type customListWatch struct {
	client      dynamic.Interface
	definitions Definitions
	resource    schema.GroupResource
}

// IsWatchListSemanticsUnSupported makes the reflector list, which works without a definition.
func (*customListWatch) IsWatchListSemanticsUnSupported() bool { return true }

// List implements cache.Lister.
func (l *customListWatch) List(o metav1.ListOptions) (runtime.Object, error) {
	return l.ListWithContext(context.Background(), o)
}

// Watch implements cache.Watcher.
func (l *customListWatch) Watch(o metav1.ListOptions) (watch.Interface, error) {
	return l.WatchWithContext(context.Background(), o)
}

// ListWithContext implements cache.ListerWithContext.
func (l *customListWatch) ListWithContext(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	version, err := l.definitions.ServedVersion(ctx, l.resource)
	if err != nil || version == "" {
		return &unstructured.UnstructuredList{}, err
	}
	return l.client.Resource(l.resource.WithVersion(version)).List(ctx, o)
}

// WatchWithContext implements cache.WatcherWithContext. After an empty list it waits for the definition. The watch then
// has no resource version, so it begins with the existing objects.
func (l *customListWatch) WatchWithContext(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := make(chan struct{}, 1)
	l.definitions.Notify(waiting, l.resource.Group, func() {
		chans.Notify(changed)
	})
	for {
		version, err := l.definitions.ServedVersion(ctx, l.resource)
		switch {
		case err != nil:
			return nil, err
		case version != "":
			return l.client.Resource(l.resource.WithVersion(version)).Watch(ctx, o)
		case o.ResourceVersion != "":
			return nil, apierrors.NewResourceExpired(fmt.Sprintf("%s is no longer served", l.resource))
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return watch.NewFake(), nil // the reflector logs errors, and watches that end at once
		}
	}
}

package registry

import (
	"context"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/store"
)

// compute returns the objects of a resource that are not stored, encoded as if they were.
func (s *Store) compute(ctx context.Context, q Query) ([]store.Item, error) {
	objects, err := s.res.Computed(ctx, q)
	if err != nil {
		return nil, err
	}
	items := make([]store.Item, 0, len(objects))
	for _, obj := range objects {
		if q.Namespace != "" && obj.GetNamespace() != q.Namespace || q.Name != "" && obj.GetName() != q.Name {
			continue
		}
		value, err := s.codec.encode(ctx, obj)
		if err != nil {
			return nil, apierrors.NewInternalError(err)
		}
		items = append(items, store.Item{Key: s.key(obj.GetNamespace(), obj.GetName()), Value: value})
	}
	slices.SortFunc(items, func(a, b store.Item) int { return strings.Compare(a.Key, b.Key) })
	return items, nil
}

func (s *Store) computeOne(ctx context.Context, namespace, name string) (store.Item, error) {
	items, err := s.compute(ctx, Query{Namespace: namespace, Name: name})
	if err != nil {
		return store.Item{}, err
	}
	if len(items) == 0 {
		return store.Item{}, apierrors.NewNotFound(s.gr, name)
	}
	return items[0], nil
}

// computeList ignores the limit: the list is complete in any case, and has no revision to continue from.
func (s *Store) computeList(ctx context.Context, opts ListOptions) (List, error) {
	sel := opts.Selector.narrow(s, &opts.Namespace)
	items, err := s.compute(ctx, Query{Namespace: opts.Namespace, Name: sel.name, Labels: opts.Selector.Labels})
	if err != nil {
		return List{}, err
	}
	items, err = s.filter(items, sel)
	return List{Items: items}, err
}

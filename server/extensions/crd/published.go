package crd

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"skiff/store"
)

// Served returns the definitions whose custom resources are served, sorted by name and without their
// schemas. Callers must not modify them. It implements openapi.Definitions.
func (m *Manager) Served(ctx context.Context) ([]*apiextensionsv1.CustomResourceDefinition, error) {
	if err := m.Sync(ctx); err != nil {
		return nil, err
	}
	var all []*apiextensionsv1.CustomResourceDefinition
	for _, d := range m.matching(func(d *definition) bool { return d.served != nil }) {
		out := d.CustomResourceDefinition
		out.ResourceVersion = strconv.FormatInt(d.revision, 10)
		all = append(all, &out)
	}
	slices.SortFunc(all, func(a, b *apiextensionsv1.CustomResourceDefinition) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// Load reads a whole definition from this server's store. It returns nil if there is none.
func (m *Manager) Load(ctx context.Context, name string) (*apiextensionsv1.CustomResourceDefinition, error) {
	item, _, err := m.cfg.Store.Get(ctx, prefix+name, store.ReadOptions{Stale: true})
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d := &apiextensionsv1.CustomResourceDefinition{}
	return d, d.Unmarshal(item.Value)
}

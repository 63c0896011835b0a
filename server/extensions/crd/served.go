package crd

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// ServedVersion implements informers.Definitions. It prefers the storage version, which needs no conversion.
func (m *Manager) ServedVersion(ctx context.Context, r schema.GroupResource) (string, error) {
	d, err := m.current(ctx, r.String())
	if err != nil || d.serving() == nil {
		return "", err
	}
	version := ""
	for i := range d.Spec.Versions {
		if v := &d.Spec.Versions[i]; v.Served && (v.Storage || version == "") {
			version = v.Name
		}
	}
	return version, nil
}

// Notify implements informers.Definitions.
func (m *Manager) Notify(ctx context.Context, group string, changed func()) {
	observer := func(d *definition) {
		if group == "" || d.Spec.Group == group {
			changed()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers[&observer] = struct{}{}
	context.AfterFunc(ctx, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.observers, &observer)
	})
}

// AwaitServed returns when a resource is served, or ctx has ended.
func (m *Manager) AwaitServed(ctx context.Context, r schema.GroupResource) {
	ctx, done := context.WithCancel(ctx)
	defer done()
	m.observe(ctx, func(d *definition) {
		if d.served != nil && d.resource() == r {
			done()
		}
	})
}

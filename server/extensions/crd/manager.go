package crd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/host/memory"
	"skiff/server/admission/webhookclient"
	"skiff/server/registry"
	"skiff/store"
)

// prefix is that of the definitions' keys in the store.
const prefix = "customresourcedefinitions." + apiextensionsv1.GroupName + "/"

// API is the API server that serves the custom resources.
type API interface {
	Install(...*registry.Resource) error
	Uninstall(...schema.GroupResource)
	Registry() *registry.Registry
}

// Config configures a Manager.
type Config struct {
	// Store is the API server's store.
	Store store.Store
	// API returns the API server, which is created after the Manager.
	API func() API
	// Builtin are all built-in resources, even those that are turned off. Definitions in their groups
	// are never served.
	Builtin []*registry.Resource
	// Services connects to conversion webhooks.
	Services webhookclient.Services
	Logger   *slog.Logger
}

// Manager installs the custom resources in an API server. It implements api.Installer.
type Manager struct {
	cfg      Config
	reserved map[string]bool // the built-in groups
	schemas  memory.WorkingSet

	mu sync.Mutex
	// cursor is nil until the definitions have been listed.
	cursor      store.Watcher
	definitions map[string]*definition
	// installs counts the changes of the served resources.
	installs int64
	// observers are called with each definition that has changed or is gone. They must not block.
	observers map[*func(*definition)]struct{}
}

// New returns a Manager. It does not read the store yet.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, reserved: map[string]bool{}, definitions: map[string]*definition{}, observers: map[*func(*definition)]struct{}{}}
	for _, r := range cfg.Builtin {
		m.reserved[r.Group] = true
	}
	m.cfg.Builtin, m.schemas.Limit = nil, schemaMemory
	return m
}

// Run applies changes as they arrive, until ctx ends. Requests do not depend on that, but watches
// and controllers do.
func (m *Manager) Run(ctx context.Context) {
	for {
		var retry <-chan time.Time
		wake, err := m.sync(ctx)
		if ctx.Err() != nil || errors.Is(err, store.ErrClosed) {
			return
		}
		if err != nil {
			m.cfg.Logger.Warn("cannot read the custom resource definitions, retrying", "err", err)
			retry = time.After(time.Second)
		}
		select {
		case <-wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// Sync implements api.Installer.
func (m *Manager) Sync(ctx context.Context) error {
	_, err := m.sync(ctx)
	return err
}

// Confirm implements api.Installer.
func (m *Manager) Confirm(ctx context.Context) error {
	// Only the wait for the latest state matters. No name begins with a slash.
	if _, err := m.cfg.Store.List(ctx, prefix+"/", store.ListOptions{}); err != nil {
		return err
	}
	return m.Sync(ctx)
}

// Reserved implements api.Installer.
func (m *Manager) Reserved(group string) bool { return m.reserved[group] }

// sync applies all changes. It returns a channel that is closed when there may be more.
func (m *Manager) sync(ctx context.Context) (<-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for {
		if m.cursor == nil {
			if err := m.list(ctx); err != nil {
				return nil, fmt.Errorf("list the custom resource definitions: %w", err)
			}
		}
		batch, wake, err := m.cursor.Poll()
		switch {
		case errors.Is(err, store.ErrCompacted):
			m.cursor.Close()
			m.cursor = nil
		case err != nil || len(batch.Events) == 0:
			return wake, err
		}
		for _, e := range batch.Events {
			m.apply(map[string]*definition{e.Key[len(prefix):]: m.decode(e.Key, e.Value, e.Revision)}, e.Revision)
		}
	}
}

// list replaces all definitions and opens the cursor.
func (m *Manager) list(ctx context.Context) error {
	changes := map[string]*definition{}
	for name := range m.definitions {
		changes[name] = nil
	}
	// The filter sees the values without a copy being made. They can add up to hundreds of megabytes.
	list, err := m.cfg.Store.List(ctx, prefix, store.ListOptions{
		Stale: true,
		Filter: func(key string, value []byte, revision int64) bool {
			if d := m.decode(key, value, revision); d != nil {
				changes[d.Name] = d
			}
			return false
		},
	})
	if err != nil {
		return err
	}
	m.apply(changes, list.Revision)
	m.cursor, err = m.cfg.Store.Watch(prefix, list.Revision)
	return err
}

// decode returns nil if there is no usable definition.
func (m *Manager) decode(key string, value []byte, revision int64) *definition {
	if value == nil {
		return nil
	}
	d, err := decodeDefinition(value, revision)
	if err == nil && key != prefix+d.resource().String() {
		err = errors.New("its name does not match its resource")
	}
	if err != nil {
		m.cfg.Logger.Error("ignoring a custom resource definition", "key", key, "err", err)
		return nil
	}
	return d
}

// apply replaces definitions by name, or removes them if they are nil.
func (m *Manager) apply(changes map[string]*definition, revision int64) {
	var install []*registry.Resource
	var uninstall []schema.GroupResource
	var ended []*resource
	for name, d := range changes {
		old := m.definitions[name]
		if d == nil {
			delete(m.definitions, name)
		} else {
			m.definitions[name] = d
			if d.served = m.serve(d, old); d.served != nil && (d.served != old.serving() || d.terminating() != old.terminating()) {
				install = append(install, d.served.row(d.terminating()))
			}
		}
		if before := old.serving(); before != nil && before != d.serving() {
			ended = append(ended, before)
			if d.serving() == nil {
				uninstall = append(uninstall, old.resource())
			}
		}
		m.notify(d, old)
	}
	m.install(install, uninstall)
	for _, r := range ended { // last, so that the clients of watches find the new state
		r.lifetime.End(revision)
	}
}

func (m *Manager) install(install []*registry.Resource, uninstall []schema.GroupResource) {
	if len(uninstall) > 0 {
		m.installs++
		m.cfg.API().Uninstall(uninstall...)
	}
	if len(install) > 0 {
		m.installs++
		if err := m.cfg.API().Install(install...); err != nil {
			m.cfg.Logger.Error("cannot serve custom resources", "err", err)
		}
	}
}

// serve returns the resource for d: nil if it is not served, and that of old if nothing has changed.
func (m *Manager) serve(d, old *definition) *resource {
	switch {
	case m.reserved[d.Spec.Group] || !d.servable():
		return nil
	case old.serving() != nil && d.servesLike(old):
		return old.served
	}
	return newResource(m, d)
}

func (m *Manager) notify(d, old *definition) {
	d = cmp.Or(d, old)
	for f := range m.observers {
		if d != nil {
			(*f)(d)
		}
	}
}

// observe calls f for all definitions, and then for each change, until ctx ends.
func (m *Manager) observe(ctx context.Context, f func(*definition)) {
	m.mu.Lock()
	m.observers[&f] = struct{}{}
	for _, d := range m.definitions {
		f(d)
	}
	m.mu.Unlock()
	<-ctx.Done()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.observers, &f)
}

// current returns a definition as this server's store has it, nil if there is none.
func (m *Manager) current(ctx context.Context, name string) (*definition, error) {
	err := m.Sync(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.definitions[name], err
}

// matching returns the definitions for which keep returns true.
func (m *Manager) matching(keep func(*definition) bool) []*definition {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []*definition
	for _, d := range m.definitions {
		if keep(d) {
			out = append(out, d)
		}
	}
	return out
}

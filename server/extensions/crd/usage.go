package crd

import (
	"context"
	"maps"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/registry"
	"skiff/store"
)

// Usage knows which custom resources have no objects. Most of those that large packages define never
// get any, and a watch for each of them would take more memory than its definition.
type Usage struct {
	manager *Manager
	keys    store.Store

	mu sync.Mutex
	// used tells for the name of each served definition whether it has had objects.
	used     map[string]bool
	unused   int
	installs int64 // the Manager's counter when used was last completed
	firsts   int64
	// cursor follows all keys while there are unused resources.
	cursor store.Watcher
	// alarm is done when one of a few unused resources may have got an object, or ring was called.
	alarm    context.Context
	ring     context.CancelFunc
	watchers sync.WaitGroup
}

// fewUnused is the number of unused resources up to which each has a goroutine that waits for its first
// object. Beyond it, every write wakes the caller of Poll.
const fewUnused = 16

// NewUsage returns a Usage, which has to be closed. It only reads the keys of the store, so the values
// may be encrypted.
func (m *Manager) NewUsage(keys store.Store) *Usage {
	return &Usage{manager: m, keys: keys, used: map[string]bool{}, ring: func() {}}
}

// Unused reports whether a resource is a custom one that had no objects up to the last Poll.
func (u *Usage) Unused(resource schema.GroupResource) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	used, known := u.used[resource.String()]
	return known && !used
}

// Poll catches up with the store. It returns how often a resource has got its first object, and a
// channel that is closed when that may have happened again to a resource that is known by now.
func (u *Usage) Poll(ctx context.Context) (firsts int64, wake <-chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.addDefinitions(ctx); u.unused > 0; u.addDefinitions(ctx) {
		batch, wake, err := u.cursor.Poll()
		if err != nil { // look at the resources again
			u.closeCursor()
			maps.DeleteFunc(u.used, func(_ string, used bool) bool { return !used })
			u.installs, u.unused = 0, 0
		} else if len(batch.Events) == 0 {
			if u.unused <= fewUnused {
				wake = u.watchUnused(batch.Revision)
			}
			return u.firsts, wake
		}
		for _, e := range batch.Events {
			name, _, _ := strings.Cut(e.Key, "/")
			if used, known := u.used[name]; known && !used {
				u.used[name] = true
				u.firsts++
				u.unused--
			}
		}
	}
	u.closeCursor()
	return u.firsts, nil
}

// watchUnused returns a channel that is closed by the first write to an unused resource after a revision.
func (u *Usage) watchUnused(revision int64) <-chan struct{} {
	if u.alarm != nil && u.alarm.Err() == nil {
		return u.alarm.Done()
	}
	alarm, ring := context.WithCancel(context.Background())
	u.alarm, u.ring = alarm, ring
	for name, used := range u.used {
		if used {
			continue
		}
		u.watchers.Go(func() {
			defer ring()
			if w, err := u.keys.Watch(name+"/", revision); err == nil {
				_, _ = w.Next(alarm) // Poll finds out what has happened
				w.Close()
			}
		})
	}
	return alarm.Done()
}

// addDefinitions makes used cover the served definitions.
func (u *Usage) addDefinitions(ctx context.Context) {
	m := u.manager
	_ = m.Sync(ctx) // definitions that are not known count as used
	m.mu.Lock()
	installs := m.installs
	m.mu.Unlock()
	if installs == u.installs {
		return
	}
	u.ring()
	before := u.used
	u.used, u.installs, u.unused = make(map[string]bool, len(before)), installs, 0
	for _, d := range m.matching(func(d *definition) bool { return d.served != nil }) {
		used, known := before[d.Name]
		if !known {
			if used = !u.isEmpty(ctx, d); used {
				u.firsts++
			}
		}
		if u.used[d.Name] = used; !used {
			u.unused++
		}
	}
}

// isEmpty reports whether a resource has no objects, and the cursor will see the first one.
func (u *Usage) isEmpty(ctx context.Context, d *definition) bool {
	if u.cursor == nil {
		cursor, err := u.keys.Watch("", u.keys.Revision())
		if err != nil {
			return false
		}
		u.cursor = cursor
	}
	list, err := u.keys.List(ctx, registry.KeyPrefix(d.resource()), store.ListOptions{Stale: true, Limit: 1})
	return err == nil && len(list.Items) == 0
}

func (u *Usage) closeCursor() {
	u.ring()
	if u.cursor != nil {
		u.cursor.Close()
		u.cursor = nil
	}
}

// Close releases the Usage. It must not be used afterwards.
func (u *Usage) Close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closeCursor()
	u.watchers.Wait()
}

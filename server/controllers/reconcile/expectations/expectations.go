// Package expectations prevents controllers from repeating actions because of a stale cache. It
// remembers a controller's writes for a key until the informer has seen them.
//
// For creates and updates, it remembers the returned resource version. A key is not synced until
// the informer's store has reached this version; resource versions are ordered numbers (KEP-5504).
// A delete returns no version, so deleted objects are remembered by their UID and filtered from the
// content of the cache. There are no timeouts, because the informer eventually sees every write.
package expectations

import (
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
)

// Store returns the resource version that an informer's store has reached.
// SharedIndexInformer.GetIndexer returns an implementation.
type Store interface {
	LastStoreSyncResourceVersion() string
}

// Tracker remembers writes to the objects of one informer. It is safe for concurrent use.
type Tracker struct {
	store Store

	mu      sync.Mutex
	wrote   map[string]string
	deleted map[string]map[types.UID]bool
}

// New returns a tracker for the objects in store.
func New(store Store) *Tracker {
	return &Tracker{store: store, wrote: map[string]string{}, deleted: map[string]map[types.UID]bool{}}
}

// Wrote records the resource version of an object that was created or updated for key.
func (t *Tracker) Wrote(key, resourceVersion string) {
	if resourceVersion == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := t.wrote[key]; !ok || newer(resourceVersion, old) {
		t.wrote[key] = resourceVersion
	}
}

// Deleted records that the API server accepted the deletion of an object.
func (t *Tracker) Deleted(key string, uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.deleted[key] == nil {
		t.deleted[key] = map[types.UID]bool{}
	}
	t.deleted[key][uid] = true
}

// Satisfied reports whether the store contains all writes for key. Call it before you read the store, which may get them
// in between.
func (t *Tracker) Satisfied(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	rv, ok := t.wrote[key]
	if !ok {
		return true
	}
	if newer(rv, t.store.LastStoreSyncResourceVersion()) {
		return false
	}
	delete(t.wrote, key)
	return true
}

// Forget removes all data for key.
func (t *Tracker) Forget(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.wrote, key)
	delete(t.deleted, key)
}

// SplitDeleted separates the store's objects for key into existing ones and ones that were deleted
// but are still in the store.
func SplitDeleted[T metav1.Object](t *Tracker, key string, objs []T) (there, going []T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	uids := t.deleted[key]
	if len(uids) == 0 {
		return objs, nil
	}
	left := map[types.UID]bool{}
	for _, o := range objs {
		if uids[o.GetUID()] && o.GetDeletionTimestamp() == nil {
			left[o.GetUID()] = true
			going = append(going, o)
			continue
		}
		there = append(there, o)
	}
	if t.deleted[key] = left; len(left) == 0 {
		delete(t.deleted, key)
	}
	return there, going
}

// newer reports whether version a is after b. The version of an empty store may be missing and is
// before all others. Versions that cannot be compared count as equal.
func newer(a, b string) bool {
	if b == "" || b == "0" {
		return true
	}
	c, err := resourceversion.CompareResourceVersion(a, b)
	return err == nil && c > 0
}

// RecheckInterval is the time after which to check a stale informer again. Usually, an event of the
// informer triggers the next reconcile earlier.
const RecheckInterval = 500 * time.Millisecond

package objects

import (
	"context"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"

	"skiff/internal/chans"
	"skiff/internal/host/memory"
)

// Watched is a Source with a separate watch for each object. Immutable objects are read once.
type Watched struct {
	index
	client  kubernetes.Interface
	offline OfflineStore
	log     *slog.Logger
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	entries map[ref]*entry
	// watches counts the entries of each namespace. Beyond maxWatches, objects are read whenever they are needed.
	watches    map[string]int
	maxWatches int
}

// memoryPerWatch is the node's memory for each watch of a namespace: eight times what one takes on a server.
const memoryPerWatch = 512 << 10

// entry is an object that is being followed.
type entry struct {
	cancel context.CancelFunc
	// known is closed once the object was read or found to be missing.
	known chan struct{}
	mu    sync.Mutex
	obj   runtime.Object
}

// NewWatched returns a Watched that reads with client. offline, if not nil, saves the objects and
// provides them while the API server is unavailable.
func NewWatched(client kubernetes.Interface, offline OfflineStore, log *slog.Logger) *Watched {
	if offline == nil {
		offline = noOfflineStore{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	return &Watched{
		index: newIndex(), client: client, offline: offline, log: log, ctx: ctx, cancel: cancel, entries: map[ref]*entry{},
		watches: map[string]int{}, maxWatches: int(min(max(memory.Total()/memoryPerWatch, 256), 4096)),
	}
}

// Track implements Source.
func (w *Watched) Track(pod *corev1.Pod) {
	added := w.track(pod)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range added {
		if w.entries[r] != nil || len(w.byRef[r]) == 0 {
			continue
		}
		if w.watches[r.namespace] >= w.maxWatches {
			w.log.Warn("the pods of a namespace refer to too many ConfigMaps and Secrets; changes of the others arrive later", "namespace", r.namespace, "watched", w.maxWatches)
			return
		}
		w.watches[r.namespace]++
		ctx, cancel := context.WithCancel(w.ctx)
		e := &entry{cancel: cancel, known: make(chan struct{})}
		w.entries[r] = e
		w.wg.Go(func() { w.follow(ctx, r, e) })
	}
}

// Untrack implements Source.
func (w *Watched) Untrack(uid types.UID) {
	removed := w.untrack(uid)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range removed {
		if e := w.entries[r]; e != nil && len(w.byRef[r]) == 0 {
			e.cancel()
			delete(w.entries, r)
			if w.watches[r.namespace]--; w.watches[r.namespace] == 0 {
				delete(w.watches, r.namespace)
			}
			w.offline.DeleteObject(r.secret, r.namespace, r.name)
		}
	}
}

// OnChange implements Source.
func (w *Watched) OnChange(notify func([]types.UID)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notify = notify
}

// Close implements Source.
func (w *Watched) Close() {
	w.cancel()
	w.wg.Wait()
}

// ConfigMap implements Source.
func (w *Watched) ConfigMap(ctx context.Context, namespace, name string) (*corev1.ConfigMap, error) {
	obj, err := w.get(ctx, ref{false, namespace, name})
	if err != nil {
		return nil, err
	}
	return obj.(*corev1.ConfigMap), nil
}

// Secret implements Source.
func (w *Watched) Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error) {
	obj, err := w.get(ctx, ref{true, namespace, name})
	if err != nil {
		return nil, err
	}
	return obj.(*corev1.Secret), nil
}

func (w *Watched) get(ctx context.Context, r ref) (runtime.Object, error) {
	w.mu.Lock()
	e := w.entries[r]
	w.mu.Unlock()
	if e == nil {
		return w.read(ctx, r)
	}
	select {
	case <-e.known:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	e.mu.Lock()
	obj := e.obj
	e.mu.Unlock()
	if obj == nil {
		// The object did not exist when it was last checked, but may have been created since.
		return w.read(ctx, r)
	}
	return obj, nil
}

// read returns an object from the API server, or from the offline store if the server is
// unavailable.
func (w *Watched) read(ctx context.Context, r ref) (runtime.Object, error) {
	obj, err := w.offline.GetObject(ctx, r.secret, r.namespace, r.name, func(ctx context.Context) (runtime.Object, error) { return w.getFromServer(ctx, r) })
	if obj == nil && err == nil {
		return nil, notFound(r)
	}
	return obj, err
}

func (w *Watched) getFromServer(ctx context.Context, r ref) (runtime.Object, error) {
	var obj runtime.Object
	var err error
	if r.secret {
		obj, err = wrap(w.client.CoreV1().Secrets(r.namespace).Get(ctx, r.name, metav1.GetOptions{}))
	} else {
		obj, err = wrap(w.client.CoreV1().ConfigMaps(r.namespace).Get(ctx, r.name, metav1.GetOptions{}))
	}
	if apierrors.IsNotFound(err) {
		err = notFound(r)
	}
	return obj, err
}

// wrap prevents a nil pointer from becoming a non-nil interface.
func wrap[T runtime.Object](obj T, err error) (runtime.Object, error) {
	if err != nil {
		return nil, err
	}
	return obj, nil
}

// follow keeps e up to date until ctx is canceled.
func (w *Watched) follow(ctx context.Context, r ref, e *entry) {
	for delay := time.Second; ctx.Err() == nil; delay = min(2*delay, 30*time.Second) {
		began := time.Now()
		done, err := w.followOnce(ctx, r, e)
		if done {
			return
		}
		if w.offline.WaitForServer(ctx, err) {
			delay = time.Second
			continue // the server is available again
		}
		if err == nil && time.Since(began) > 10*time.Second {
			delay = time.Second // the watch ended normally
		}
		chans.Sleep(ctx, delay)
	}
}

// followOnce reads the object and watches it until the watch ends. done is true if the object
// cannot change any more.
func (w *Watched) followOnce(ctx context.Context, r ref, e *entry) (done bool, err error) {
	obj, err := w.read(ctx, r)
	if err != nil && !apierrors.IsNotFound(err) {
		return false, err
	}
	w.set(r, e, obj)
	if immutable(obj) {
		return true, nil
	}
	opts := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, r.name).String(), AllowWatchBookmarks: true}
	var events watch.Interface
	if r.secret {
		events, err = w.client.CoreV1().Secrets(r.namespace).Watch(ctx, opts)
	} else {
		events, err = w.client.CoreV1().ConfigMaps(r.namespace).Watch(ctx, opts)
	}
	if err != nil {
		return false, err
	}
	defer events.Stop()
	for {
		select {
		case <-ctx.Done():
			return true, nil
		case ev, ok := <-events.ResultChan():
			if !ok {
				return false, nil
			}
			if done, err := w.handle(r, e, ev); done || err != nil {
				return done, err
			}
		}
	}
}

// handle processes one watch event.
func (w *Watched) handle(r ref, e *entry, ev watch.Event) (done bool, err error) {
	switch ev.Type {
	case watch.Added, watch.Modified:
		w.set(r, e, ev.Object)
		return immutable(ev.Object), nil
	case watch.Deleted:
		w.set(r, e, nil)
	case watch.Error:
		return false, apierrors.FromObject(ev.Object)
	}
	return false, nil
}

// set stores the object's new state, and notifies the pods if it has changed.
func (w *Watched) set(r ref, e *entry, obj runtime.Object) {
	e.mu.Lock()
	same := version(e.obj) == version(obj)
	e.obj = obj
	e.mu.Unlock()
	w.mu.Lock()
	if w.entries[r] == e { // otherwise no pod refers to the object any more
		w.offline.SaveObject(r.secret, r.namespace, r.name, obj)
	}
	w.mu.Unlock()
	select {
	case <-e.known:
		if !same {
			w.changed(r)
		}
	default:
		close(e.known)
	}
}

func version(obj runtime.Object) string {
	if m, ok := obj.(metav1.Object); ok && m != nil {
		return string(m.GetUID()) + "/" + m.GetResourceVersion()
	}
	return ""
}

func immutable(obj runtime.Object) bool {
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		return ptr.Deref(o.Immutable, false)
	case *corev1.Secret:
		return ptr.Deref(o.Immutable, false)
	}
	return false
}

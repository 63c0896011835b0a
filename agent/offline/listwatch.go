package offline

import (
	"context"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/watchlist"
	"k8s.io/utils/ptr"
)

// savedTimeout is how long to wait for the server if there is a saved response. If packets are
// dropped, requests would otherwise take half a minute to fail.
const savedTimeout = 5 * time.Second

// listWatch is the ListerWatcher of one informer. If the server does not answer, it serves the
// informer's first list from disk. After that, lists and watches block until the server answers, so
// that the informer neither backs off nor logs errors.
type listWatch struct {
	kind *kind
	real cache.ListerWatcherWithContext
	// plain reports whether the client does not support streaming lists.
	plain bool
	store *Store
	// synced reports whether the informer has synced.
	synced func() bool

	// fromDisk reports whether the informer's objects come from disk. Only the reflector's
	// goroutine uses it.
	fromDisk bool
}

func newListWatch(s *Store, k *kind, lw *cache.ListWatch, client any) *listWatch {
	return &listWatch{kind: k, real: lw, plain: watchlist.DoesClientNotSupportWatchListSemantics(client), store: s}
}

// IsWatchListSemanticsUnSupported tells the reflector whether it can stream lists.
func (l *listWatch) IsWatchListSemanticsUnSupported() bool { return l.plain }

// List implements cache.Lister.
func (l *listWatch) List(o metav1.ListOptions) (runtime.Object, error) {
	return l.ListWithContext(context.Background(), o)
}

// Watch implements cache.Watcher.
func (l *listWatch) Watch(o metav1.ListOptions) (watch.Interface, error) {
	return l.WatchWithContext(context.Background(), o)
}

// ListWithContext implements cache.ListerWithContext.
func (l *listWatch) ListWithContext(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	for {
		limited, cancel := context.WithCancel(ctx)
		stop := l.limit(cancel)
		list, err := l.real.ListWithContext(limited, o)
		stop()
		cancel()
		if ctx.Err() != nil || answered(err) {
			l.fromDisk = l.fromDisk && err != nil
			return list, err
		}
		lost := l.store.server.reportDown()
		if objects, ok := l.savedObjects(); ok {
			l.fromDisk = true
			return l.listOf(objects)
		}
		if err := wait(ctx, lost); err != nil {
			return nil, err
		}
	}
}

// WatchWithContext implements cache.WatcherWithContext.
func (l *listWatch) WatchWithContext(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	initial := ptr.Deref(o.SendInitialEvents, false)
	if l.fromDisk && !initial {
		return l.watchOffline(ctx, nil), nil
	}
	for {
		limited, cancel := context.WithCancel(ctx)
		stop := l.limit(cancel)
		events, err := l.real.WatchWithContext(limited, o)
		stop()
		if ctx.Err() != nil || answered(err) {
			if err != nil {
				cancel()
				return nil, err
			}
			l.fromDisk = false
			return &cancelingWatch{events, cancel}, nil
		}
		cancel()
		lost := l.store.server.reportDown()
		if objects, ok := l.savedObjects(); ok && initial {
			l.fromDisk = true
			return l.watchOffline(ctx, append(asEvents(objects), l.endOfList())), nil
		}
		if err := wait(ctx, lost); err != nil {
			return nil, err
		}
	}
}

// limit cancels a request that takes too long if the disk may have the objects.
func (l *listWatch) limit(cancel func()) (stop func()) {
	if l.synced() || !l.store.hasAll(l.kind) {
		return func() {}
	}
	if l.store.server.isDown() {
		// Another informer has already noticed that the server is down.
		cancel()
		return func() {}
	}
	t := time.AfterFunc(savedTimeout, cancel)
	return func() { t.Stop() }
}

func wait(ctx context.Context, lost <-chan struct{}) error {
	select {
	case <-lost:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// savedObjects returns the objects on disk if they are complete and the informer has not synced
// yet.
func (l *listWatch) savedObjects() ([]object, bool) {
	if l.synced() {
		return nil, false
	}
	return l.store.load(l.kind)
}

func (l *listWatch) listOf(objects []object) (runtime.Object, error) {
	list := l.kind.list()
	items := make([]runtime.Object, len(objects))
	for i, o := range objects {
		items[i] = o
	}
	return list, meta.SetList(list, items)
}

func asEvents(objects []object) []watch.Event {
	events := make([]watch.Event, 0, len(objects)+1)
	for _, o := range objects {
		events = append(events, watch.Event{Type: watch.Added, Object: o})
	}
	return events
}

// endOfList returns the bookmark that ends the initial events of a streamed list. It has no
// resource version, so that the next list returns the latest state.
func (l *listWatch) endOfList() watch.Event {
	mark := l.kind.object()
	mark.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	return watch.Event{Type: watch.Bookmark, Object: mark}
}

// watchOffline returns a watch for an informer whose objects come from disk. It sends the given
// events, and ends when the server answers, so that the informer lists again.
func (l *listWatch) watchOffline(ctx context.Context, events []watch.Event) watch.Interface {
	ctx, cancel := context.WithCancel(ctx)
	out := make(chan watch.Event)
	// If the server has recovered since the disk was read, this causes one more ping.
	lost := l.store.server.reportDown()
	l.store.wg.Go(func() {
		defer close(out)
		for _, e := range events {
			select {
			case out <- e:
			case <-ctx.Done():
				return
			}
		}
		select {
		case <-lost:
		case <-ctx.Done():
			return
		}
		// After this error the reflector lists again without logging anything.
		select {
		case out <- watch.Event{Type: watch.Error, Object: &metav1.Status{
			Status: metav1.StatusFailure, Code: http.StatusGone, Reason: metav1.StatusReasonExpired, Message: "the API server is reachable again",
		}}:
		case <-ctx.Done():
		}
	})
	return &diskWatch{out, cancel}
}

// diskWatch is a watch that needs no server.
type diskWatch struct {
	events chan watch.Event
	cancel context.CancelFunc
}

// ResultChan implements watch.Interface.
func (d *diskWatch) ResultChan() <-chan watch.Event { return d.events }

// Stop implements watch.Interface.
func (d *diskWatch) Stop() { d.cancel() }

// cancelingWatch is a watch that cancels its context when it is stopped.
type cancelingWatch struct {
	watch.Interface
	cancel context.CancelFunc
}

// Stop implements watch.Interface.
func (c *cancelingWatch) Stop() {
	c.Interface.Stop()
	c.cancel()
}

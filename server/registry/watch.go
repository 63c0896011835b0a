package registry

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"

	"skiff/store"
)

// bookmarkInterval is how often a watcher without events gets a bookmark.
const bookmarkInterval = time.Minute

// WatchOptions selects the events to watch.
type WatchOptions struct {
	Namespace       string
	Selector        Selector
	ResourceVersion string
	// SendInitialEvents starts the watch with the existing objects (KEP-3157).
	SendInitialEvents bool
	// Bookmarks enables bookmark events.
	Bookmarks bool
	// Quiet leaves out the periodic ones, which only help a client that has to resume its watch.
	Quiet bool
	// Afford is that of ListOptions, for the initial events.
	Afford func(bytes int) bool
}

// WatchEvent is one event of a watch. View is nil for bookmarks.
type WatchEvent struct {
	Type watch.EventType
	View *View
	// Revision is the resourceVersion of a bookmark.
	Revision int64
	// InitialEnd marks the bookmark after the initial events.
	InitialEnd bool
}

// Watch is a cursor over the events of a resource. It has no goroutine, timer or buffer; the
// caller polls it. It is not safe for concurrent use.
type Watch struct {
	s         *Store
	sel       match
	cursor    store.Watcher
	initial   []store.Item
	start     int64 // the revision of the initial list
	listing   bool
	bookmarks bool
	replaced  bool  // all events from the resource's lifetime have been returned
	told      int64 // the last revision that was sent to the client
	// due is the time of the next periodic bookmark, zero if there are none.
	due time.Time
}

// Watch starts a watch. It also returns the errors that clients get as an event of the stream,
// such as expired versions.
func (s *Store) Watch(ctx context.Context, opts WatchOptions) (*Watch, error) {
	version, err := parseVersion(opts.ResourceVersion)
	if err != nil {
		return nil, err
	}
	namespace := opts.Namespace
	w := &Watch{s: s, sel: opts.Selector.narrow(s, &namespace), bookmarks: opts.Bookmarks, listing: opts.SendInitialEvents}
	if w.listing {
		list, err := s.List(ctx, ListOptions{Namespace: opts.Namespace, Selector: opts.Selector, ResourceVersion: opts.ResourceVersion, Match: "NotOlderThan", Afford: opts.Afford})
		if err != nil {
			return nil, err
		}
		w.initial, version = list.Items, list.Revision
	} else if version == 0 {
		version = s.reg.backend.Revision()
	}
	prefix := s.prefix
	if namespace != "" && s.res.Namespaced {
		prefix += namespace + "/"
	}
	if w.sel.name != "" && (namespace != "" || !s.res.Namespaced) {
		prefix += w.sel.name
	}
	err = s.fresh(ctx, version, func(ctx context.Context) error {
		if version > s.reg.backend.Revision() {
			// Wait for the revision that the client has seen on another server.
			if _, _, err := s.reg.backend.Get(ctx, prefix, store.ReadOptions{MinRevision: version, Stale: true}); err != nil && !isNotFound(err) {
				return err
			}
		}
		w.cursor, err = s.reg.backend.Watch(prefix, version)
		return err
	})
	if errors.Is(err, store.ErrCompacted) {
		return nil, apierrors.NewResourceExpired("The resourceVersion for the provided watch is too old.")
	}
	if err != nil {
		return nil, s.apiError(err, "")
	}
	w.start, w.told = version, version
	if opts.Bookmarks && !opts.Quiet {
		w.due = s.reg.now().Add(bookmarkInterval)
	}
	return w, nil
}

// Initial returns the total size of the initial objects and the size of the largest one, in
// bytes.
func (w *Watch) Initial() (all, largest int64) {
	for i := range w.initial {
		n := int64(len(w.initial[i].Value))
		all, largest = all+n, max(largest, n)
	}
	return all, largest
}

// Close ends the watch.
func (w *Watch) Close() { w.cursor.Close() }

// Due returns when Poll must be called even if there are no events. Zero means never.
func (w *Watch) Due() time.Time { return w.due }

// Poll appends the next events to dst. If there are none, it returns dst and a channel that is
// closed when there may be new events.
func (w *Watch) Poll(dst []WatchEvent) ([]WatchEvent, <-chan struct{}, error) {
	n := len(dst)
	if w.listing {
		dst = w.list(dst)
	}
	for len(dst) == n {
		batch, wake, err := w.pollCursor()
		if err != nil {
			return dst, nil, watchError(err)
		}
		for _, e := range batch.Events {
			if dst, err = w.add(dst, e); err != nil {
				return dst, nil, apierrors.NewInternalError(err)
			}
		}
		if len(dst) == n && !w.due.IsZero() && !w.s.reg.now().Before(w.due) {
			w.due = w.s.reg.now().Add(bookmarkInterval)
			dst = w.bookmark(dst)
		}
		if len(dst) == n && wake != nil {
			return dst, wake, nil
		}
	}
	return dst, nil, nil
}

// listBatch is the maximum number of initial events that Poll returns at once.
const listBatch = 128

// list appends the next initial events to dst, and the bookmark after the last one.
func (w *Watch) list(dst []WatchEvent) []WatchEvent {
	n := min(len(w.initial), listBatch)
	for _, item := range w.initial[:n] {
		dst = append(dst, WatchEvent{Type: watch.Added, View: w.s.NewView(item)})
	}
	clear(w.initial[:n])
	w.initial = w.initial[n:]
	if len(w.initial) > 0 {
		return dst
	}
	w.initial, w.listing = nil, false
	if w.bookmarks {
		dst = append(dst, WatchEvent{Type: watch.Bookmark, Revision: w.start, InitialEnd: true})
	}
	return dst
}

func watchError(err error) error {
	if errors.Is(err, store.ErrCompacted) {
		return apierrors.NewResourceExpired("The resourceVersion for the provided watch is too old.")
	}
	return err
}

// LastBookmark appends a bookmark for the end of the watch, if the client accepts it and there is
// progress to report. From there it can continue later, and on a server with a shorter history.
func (w *Watch) LastBookmark(dst []WatchEvent) []WatchEvent {
	if !w.bookmarks || w.listing {
		return dst
	}
	return w.bookmark(dst)
}

// bookmark appends a bookmark if there is progress to report.
func (w *Watch) bookmark(dst []WatchEvent) []WatchEvent {
	progress := w.cursor.Progress()
	if progress <= w.told {
		return dst
	}
	w.told = progress
	return append(dst, WatchEvent{Type: watch.Bookmark, Revision: progress})
}

// add converts a store event to a watch event for the selector. For example, an update after
// which the object no longer matches is a deletion.
func (w *Watch) add(dst []WatchEvent, e *store.Event) ([]WatchEvent, error) {
	after, prior := w.s.views(e)
	now, err := w.selects(after)
	if err != nil {
		return dst, err
	}
	before := prior != nil
	if !w.sel.everything() {
		if before, err = w.selects(prior); err != nil {
			return dst, err
		}
	}
	switch {
	case now && before:
		dst = append(dst, WatchEvent{Type: watch.Modified, View: after})
	case now:
		dst = append(dst, WatchEvent{Type: watch.Added, View: after})
	case before:
		dst = append(dst, WatchEvent{Type: watch.Deleted, View: prior})
	default:
		return dst, nil
	}
	w.told = e.Revision
	return dst, nil
}

func (w *Watch) selects(v *View) (bool, error) {
	if v == nil {
		return false, nil
	}
	return w.s.matches(w.sel, v.Key, v.Value, v.Revision, v.Object)
}

package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/store"
)

// freshWait is how long a read waits for a resourceVersion that this server has not reached yet.
const freshWait = 3 * time.Second

// ListOptions selects the objects to list. The zero value lists all objects at the latest
// revision.
type ListOptions struct {
	Namespace string
	Selector  Selector
	// ResourceVersion and Match are as in metav1.ListOptions.
	ResourceVersion string
	Match           metav1.ResourceVersionMatch
	Limit           int64
	Continue        string
	// Buffer is that of store.ListOptions. The list is only valid until the caller uses it again.
	Buffer []byte
	// Afford is that of store.ListOptions. Once it has returned false, the list is incomplete.
	Afford func(bytes int) bool
}

// List is a list of encoded objects.
type List struct {
	Items    []store.Item
	Revision int64
	// Continue is the token of the next chunk, "" if there is none.
	Continue string
	// Remaining is the number of objects after this chunk, nil if unknown.
	Remaining *int64
}

// Get implements Objects.
func (s *Store) Get(ctx context.Context, namespace, name string) (Object, error) {
	item, err := s.Read(ctx, namespace, name, "")
	if err != nil {
		return nil, err
	}
	obj, err := s.decodeFor(ctx, item.Key, item)
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}
	return obj, nil
}

// Read returns an encoded object. resourceVersion has the meaning of metav1.GetOptions.
func (s *Store) Read(ctx context.Context, namespace, name, resourceVersion string) (store.Item, error) {
	if s.res.Computed != nil {
		return s.computeOne(ctx, namespace, name)
	}
	version, err := parseVersion(resourceVersion)
	if err != nil {
		return store.Item{}, err
	}
	opts := store.ReadOptions{Stale: resourceVersion != "", MinRevision: version}
	var item store.Item
	err = s.fresh(ctx, version, func(ctx context.Context) error {
		item, _, err = s.reads.Get(ctx, s.key(namespace, name), opts)
		return err
	})
	return item, s.apiError(err, name)
}

func parseVersion(v string) (int64, error) {
	if v == "" || v == "0" {
		return 0, nil
	}
	n, err := strconv.ParseUint(v, 10, 63)
	if err != nil {
		return 0, apierrors.NewBadRequest(fmt.Sprintf("invalid resource version %q: %v", v, errors.Unwrap(err)))
	}
	return int64(n), nil
}

// fresh runs read and limits how long it waits for the revision version.
func (s *Store) fresh(ctx context.Context, version int64, read func(context.Context) error) error {
	if version <= s.reg.backend.Revision() {
		return read(ctx)
	}
	wait, cancel := context.WithTimeout(ctx, freshWait)
	defer cancel()
	err := read(wait)
	if err != nil && ctx.Err() == nil && (wait.Err() != nil || errors.Is(err, store.ErrFutureRevision)) {
		return tooLargeResourceVersion(version, s.reg.backend.Revision())
	}
	return err
}

// List returns the selected objects in key order.
func (s *Store) List(ctx context.Context, opts ListOptions) (List, error) {
	if s.res.Computed != nil {
		return s.computeList(ctx, opts)
	}
	read, from, err := s.readOptions(opts)
	if err != nil {
		return List{}, err
	}
	sel := opts.Selector.narrow(s, &opts.Namespace)
	if sel.name != "" && (opts.Namespace != "" || !s.res.Namespaced) {
		return s.listOne(ctx, opts, sel, read)
	}
	prefix := s.prefix
	if opts.Namespace != "" && s.res.Namespaced {
		prefix += opts.Namespace + "/"
	}
	if from != "" {
		from = prefix + from
	}
	var list List
	err = s.fresh(ctx, max(read.MinRevision, read.Revision), func(ctx context.Context) error {
		list, err = s.collect(ctx, prefix, from, opts, sel, read)
		return err
	})
	if errors.Is(err, store.ErrCompacted) {
		return List{}, compacted(opts, from, prefix)
	}
	return list, s.apiError(err, "")
}

// readOptions converts resourceVersion, match and the continue token to the revision to read and
// the key to start at, relative to the prefix.
func (s *Store) readOptions(opts ListOptions) (read store.ReadOptions, from string, err error) {
	version, err := parseVersion(opts.ResourceVersion)
	if err != nil {
		return read, "", err
	}
	if opts.Continue != "" {
		if opts.ResourceVersion != "" && opts.ResourceVersion != "0" {
			return read, "", apierrors.NewBadRequest("specifying resource version is not allowed when using continue")
		}
		from, revision, err := decodeContinue(opts.Continue)
		if err != nil {
			return read, "", apierrors.NewBadRequest(fmt.Sprintf("invalid continue token: %v", err))
		}
		if revision > 0 {
			read.Revision = revision
		}
		return read, from, nil
	}
	switch {
	case opts.ResourceVersion == "":
	case opts.Match == metav1.ResourceVersionMatchExact, version > 0 && opts.Match == "" && opts.Limit > 0:
		read.Revision = version
	default:
		read.MinRevision, read.Stale = version, true
	}
	return read, "", nil
}

func compacted(opts ListOptions, from, prefix string) error {
	if opts.Continue == "" {
		return apierrors.NewResourceExpired("The resourceVersion for the provided list is too old.")
	}
	err := apierrors.NewResourceExpired("The provided continue parameter is too old " +
		"to display a consistent list result. You can start a new list without " +
		"the continue parameter, or use the continue token in this response to " +
		"retrieve the remainder of the results. Continuing with the provided " +
		"token results in an inconsistent list - objects that were created, " +
		"modified, or deleted between the time the first chunk was returned " +
		"and now may show up in the list.")
	err.ErrStatus.ListMeta.Continue = encodeContinue(from[len(prefix):], -1)
	return err
}

// listOne lists objects if the selector allows only one name.
func (s *Store) listOne(ctx context.Context, opts ListOptions, sel match, read store.ReadOptions) (List, error) {
	var list List
	err := s.fresh(ctx, max(read.MinRevision, read.Revision), func(ctx context.Context) error {
		item, revision, err := s.reads.Get(ctx, s.key(opts.Namespace, sel.name), read)
		if err != nil && !isNotFound(err) {
			return err
		}
		list.Revision = revision
		if err == nil {
			list.Items = []store.Item{item}
		}
		return nil
	})
	if errors.Is(err, store.ErrCompacted) {
		return List{}, apierrors.NewResourceExpired("The resourceVersion for the provided list is too old.")
	}
	if err == nil {
		list.Items, err = s.filter(list.Items, sel)
	}
	return list, s.apiError(err, "")
}

// chunkBytes limits the size of a chunk in addition to the client's limit, because clients
// request 500 objects at a time and these may be large. Chunks may be shorter than the limit
// (metav1.ListOptions).
const chunkBytes = 8 << 20

// collect reads the selected objects, up to the limit.
func (s *Store) collect(ctx context.Context, prefix, from string, opts ListOptions, sel match, read store.ReadOptions) (List, error) {
	if s.res.Codec != nil && sel.fields != nil {
		return s.collectThenFilter(ctx, prefix, from, opts, sel, read)
	}
	var broken error
	ask := store.ListOptions{ReadOptions: read, From: from, Limit: int(opts.Limit), Field: s.indexedField(sel), Lean: true, Afford: opts.Afford}
	if s.res.Codec == nil { // a conversion may keep its input
		ask.Buffer = opts.Buffer
	}
	if ask.Limit > 0 {
		ask.MaxBytes = chunkBytes
	}
	if !sel.everything() {
		ask.Filter = func(key string, value []byte, revision int64) bool {
			ok, err := s.matches(sel, key, value, revision, nil)
			if err != nil {
				broken = err
			}
			return ok
		}
	}
	res, err := s.reads.List(ctx, prefix, ask)
	if err == nil {
		err = broken
	}
	if err != nil {
		return List{}, err
	}
	out := List{Items: res.Items, Revision: res.Revision}
	if res.More {
		out.Continue = continueAfter(prefix, out.Items, out.Revision)
		if ask.Filter == nil {
			out.Remaining = &res.Remaining
		}
	}
	return out, nil
}

func continueAfter(prefix string, items []store.Item, revision int64) string {
	return encodeContinue(items[len(items)-1].Key[len(prefix):]+"\x00", revision)
}

// filter keeps the matching items.
func (s *Store) filter(items []store.Item, sel match) (kept []store.Item, err error) {
	for _, item := range items {
		ok, err := s.matches(sel, item.Key, item.Value, item.Revision, nil)
		if err != nil {
			return nil, err
		}
		if ok {
			kept = append(kept, item)
		}
	}
	return kept, nil
}

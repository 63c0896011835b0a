package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"skiff/store"
)

func testGetAtRevision(t *testing.T, s store.Store) {
	one := txn(t, s, put("pods/a/x", "1", 0))[0]
	two := txn(t, s, put("pods/a/x", "2", one))[0]
	gone := txn(t, s, del("pods/a/x", two))[0]
	again := txn(t, s, put("pods/a/x", "3", 0))[0]
	for rev, want := range map[int64]string{one: "1", two: "2", again: "3"} {
		item, at := get(t, s, "pods/a/x", store.ReadOptions{Revision: rev})
		wantEqual(t, "item", showItems([]store.Item{item}), []string{fmt.Sprintf("pods/a/x=%s@%d", want, rev)})
		wantEqual(t, "revision of the read", at, rev)
	}
	_, _, err := s.Get(t.Context(), "pods/a/x", store.ReadOptions{Revision: gone})
	wantErr(t, "Get at the delete", err, store.ErrNotFound)
	_, _, err = s.Get(t.Context(), "pods/a/x", store.ReadOptions{Revision: again + 1})
	wantErr(t, "Get in the future", err, store.ErrFutureRevision)
}

func testMinRevision(t *testing.T, s store.Store) {
	rev := txn(t, s, put("pods/a/x", "1", 0))[0]
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, err := s.Get(ctx, "pods/a/x", store.ReadOptions{MinRevision: rev + 1})
	wantErr(t, "Get", err, context.Canceled)

	done := make(chan error, 1)
	go func() {
		item, at, err := s.Get(t.Context(), "pods/a/x", store.ReadOptions{MinRevision: rev + 1, Stale: true})
		if err == nil && (at < rev+1 || string(item.Value) != "2") {
			err = fmt.Errorf("read %q at revision %d", item.Value, at)
		}
		done <- err
	}()
	txn(t, s, put("pods/a/x", "2", rev))
	if err := <-done; err != nil {
		t.Errorf("Get that waited: %v", err)
	}
}

// fill writes n keys below each of the prefixes and returns the last revision.
func fill(t *testing.T, s store.Store, n int, prefixes ...string) int64 {
	t.Helper()
	var ops []store.Op
	for _, p := range prefixes {
		for i := range n {
			ops = append(ops, put(fmt.Sprintf("%s%03d", p, i), fmt.Sprint(p, i), 0))
		}
	}
	revs := txn(t, s, ops...)
	return revs[len(revs)-1]
}

func keys(items []store.Item) []string {
	var out []string
	for _, it := range items {
		out = append(out, it.Key)
	}
	return out
}

func testListPrefix(t *testing.T, s store.Store) {
	rev := fill(t, s, 2, "pods/a/", "pods/ab/", "podtemplates/a/", "nodes/")
	for prefix, want := range map[string][]string{
		"pods/":      {"pods/a/000", "pods/a/001", "pods/ab/000", "pods/ab/001"},
		"pods/a/":    {"pods/a/000", "pods/a/001"},
		"pods/ab/":   {"pods/ab/000", "pods/ab/001"},
		"nodes/":     {"nodes/000", "nodes/001"},
		"secrets/":   nil,
		"pods/a/001": {"pods/a/001"},
		"":           {"nodes/000", "nodes/001", "pods/a/000", "pods/a/001", "pods/ab/000", "pods/ab/001", "podtemplates/a/000", "podtemplates/a/001"},
	} {
		res := list(t, s, prefix, store.ListOptions{})
		wantEqual(t, "keys of "+prefix, keys(res.Items), want)
		wantEqual(t, "revision of "+prefix, res.Revision, rev)
		if res.More || res.Remaining != 0 {
			t.Errorf("list of %q is not whole: %+v", prefix, res)
		}
	}
}

func testListChunks(t *testing.T, s store.Store) {
	rev := fill(t, s, 10, "pods/a/", "secrets/a/")
	var got []string
	opts := store.ListOptions{Limit: 4}
	for chunk := 0; ; chunk++ {
		res := list(t, s, "pods/", opts)
		got = append(got, keys(res.Items)...)
		wantEqual(t, "remaining", res.Remaining, int64(10-len(got)))
		wantEqual(t, "more", res.More, len(got) < 10)
		wantEqual(t, "revision", res.Revision, rev)
		if !res.More {
			break
		}
		// Changes between the chunks must not appear in them.
		txn(t, s, del(fmt.Sprintf("pods/a/%03d", 9-chunk), store.AnyRevision), put(fmt.Sprintf("pods/a/%03d-new", 7+chunk), "n", 0))
		opts.From, opts.Revision = got[len(got)-1]+"\x00", rev
	}
	var want []string
	for i := range 10 {
		want = append(want, fmt.Sprintf("pods/a/%03d", i))
	}
	wantEqual(t, "keys", got, want)
}

func testListBytes(t *testing.T, s store.Store) {
	value := func(size int) string { return strings.Repeat("a", size) }
	txn(t, s, put("pods/a", value(4000), 0), put("pods/b", value(2000), 0), put("pods/c", value(1000), 0))
	for _, c := range []struct{ most, items int }{{1, 1}, {4000, 1}, {5000, 2}, {6000, 2}, {7000, 3}, {0, 3}} {
		res := list(t, s, "pods/", store.ListOptions{MaxBytes: c.most})
		wantEqual(t, "items", len(res.Items), c.items)
		wantEqual(t, "more", res.More, c.items < 3)
		wantEqual(t, "remaining", res.Remaining, int64(3-c.items))
		res = list(t, s, "pods/", store.ListOptions{Afford: func(bytes int) bool { return c.most == 0 || bytes < c.most }})
		wantEqual(t, "items that are afforded", len(res.Items), c.items)
	}
}

func testListKept(t *testing.T, s store.Store) {
	fill(t, s, 10, "pods/a/")
	at := s.Revision()
	txn(t, s, del("pods/a/004", store.AnyRevision), put("pods/a/006", "changed", store.AnyRevision))
	even := func(key string, value []byte, revision int64) bool {
		if len(value) == 0 || revision == 0 {
			t.Errorf("asked about %s without its value or revision", key)
		}
		return (key[len(key)-1]-'0')%2 == 0
	}
	res := list(t, s, "pods/", store.ListOptions{Filter: even})
	wantEqual(t, "keys", keys(res.Items), []string{"pods/a/000", "pods/a/002", "pods/a/006", "pods/a/008"})
	res = list(t, s, "pods/", store.ListOptions{Filter: even, Limit: 2})
	wantEqual(t, "first keys", keys(res.Items), []string{"pods/a/000", "pods/a/002"})
	wantEqual(t, "more", res.More, true)
	res = list(t, s, "pods/", store.ListOptions{Filter: even, From: "pods/a/003", Revision: at})
	wantEqual(t, "keys before the changes", keys(res.Items), []string{"pods/a/004", "pods/a/006", "pods/a/008"})
	wantEqual(t, "more", res.More, false)
}

// testListField compares lists that may use an index with those that scan, while the items change.
func testListField(t *testing.T, s store.Store) {
	const items, batch = 1200, 100 // enough for an index
	rnd := rand.New(rand.NewPCG(1, 2))
	key := func(i int) string { return fmt.Sprintf("pods/%d/%04d", i/1100, i) }
	node := func() string { return fmt.Sprint("node-", rnd.IntN(5)) }
	for first := 0; first < items; first += batch {
		var ops []store.Op
		for i := range batch {
			ops = append(ops, put(key(first+i), node(), 0))
		}
		txn(t, s, ops...)
	}
	revisions := []int64{0}
	for round := range 20 {
		revisions = append(revisions, s.Revision())
		var ops []store.Op
		for _, i := range rnd.Perm(items + 100)[:30] {
			if rnd.IntN(4) == 0 {
				ops = append(ops, del(key(i), store.AnyRevision))
			} else {
				ops = append(ops, put(key(i), node(), store.AnyRevision))
			}
		}
		txn(t, s, ops...)
		prefix, want := []string{"pods/", "pods/0/", "pods/1/"}[round%3], node()
		for _, revision := range []int64{0, revisions[rnd.IntN(len(revisions))]} {
			opts := store.ListOptions{Filter: func(_ string, value []byte, _ int64) bool { return string(value) == want },
				Revision: revision}
			scanned := list(t, s, prefix, opts).Items
			opts.Field = &store.Field{Name: "node", Value: want, Read: func(_ string, value []byte) (string, bool) { return string(value), true }}
			wantEqual(t, "items", showItems(list(t, s, prefix, opts).Items), showItems(scanned))
			wantEqual(t, "chunks", showItems(inChunks(t, s, prefix, opts)), showItems(scanned))
		}
	}
}

// inChunks returns all items of a list, which it reads a few at a time.
func inChunks(t *testing.T, s store.Store, prefix string, opts store.ListOptions) (items []store.Item) {
	t.Helper()
	opts.Limit = 70
	for {
		res := list(t, s, prefix, opts)
		if items = append(items, res.Items...); !res.More {
			return items
		}
		opts.From = items[len(items)-1].Key + "\x00"
	}
}

func testListAtRevision(t *testing.T, s store.Store) {
	revs := txn(t, s, put("pods/a/a", "1", 0), put("pods/a/c", "1", 0), put("pods/a/e", "1", 0))
	at := revs[2]
	want := showItems(list(t, s, "pods/", store.ListOptions{}).Items)
	txn(t, s, put("pods/a/b", "2", 0), put("pods/a/c", "2", revs[1]), del("pods/a/e", revs[2]), put("nodes/n", "1", 0))
	txn(t, s, del("pods/a/a", revs[0]), del("pods/a/b", store.AnyRevision), put("pods/a/f", "2", 0))
	res := list(t, s, "pods/", store.ListOptions{Revision: at})
	wantEqual(t, "items", showItems(res.Items), want)
	wantEqual(t, "revision", res.Revision, at)
	res = list(t, s, "pods/", store.ListOptions{From: "pods/a/b", Revision: at})
	wantEqual(t, "items from b", showItems(res.Items), want[1:])
	_, err := s.List(t.Context(), "pods/", store.ListOptions{Revision: s.Revision() + 1})
	wantErr(t, "List in the future", err, store.ErrFutureRevision)
}

// testValuesStay checks that writes do not change the results of earlier reads.
func testValuesStay(t *testing.T, s store.Store) {
	fill(t, s, 50, "pods/a/")
	res := list(t, s, "pods/", store.ListOptions{})
	before := showItems(res.Items)
	for i := range 50 {
		txn(t, s, put(fmt.Sprintf("pods/a/%03d", i), "changed", store.AnyRevision))
	}
	wantEqual(t, "items", showItems(res.Items), before)
}

func testCount(t *testing.T, s store.Store) {
	fill(t, s, 7, "pods/a/", "pods/b/", "nodes/")
	txn(t, s, del("pods/a/003", store.AnyRevision))
	for prefix, want := range map[string]int64{"pods/": 13, "pods/a/": 6, "nodes/": 7, "secrets/": 0, "": 20} {
		n, err := s.Count(t.Context(), prefix)
		if err != nil || n != want {
			t.Errorf("Count(%q) = %d, %v; want %d", prefix, n, err, want)
		}
	}
}

func testCompact(t *testing.T, s store.Store) {
	one := txn(t, s, put("pods/a/x", "1", 0))[0]
	two := txn(t, s, put("pods/a/x", "2", one))[0]
	three := txn(t, s, put("pods/a/x", "3", two))[0]
	if err := s.Compact(t.Context(), two); err != nil {
		t.Fatal(err)
	}
	item, _ := get(t, s, "pods/a/x", store.ReadOptions{Revision: two})
	wantEqual(t, "value at the compacted revision", string(item.Value), "2")
	_, _, err := s.Get(t.Context(), "pods/a/x", store.ReadOptions{Revision: one})
	wantErr(t, "Get", err, store.ErrCompacted)
	_, err = s.List(t.Context(), "pods/", store.ListOptions{Revision: one})
	wantErr(t, "List", err, store.ErrCompacted)
	_, err = s.Watch("pods/", one)
	wantErr(t, "Watch", err, store.ErrCompacted)
	wantEqual(t, "events", next(t, watch(t, s, "pods/", two), 1), []string{fmt.Sprintf("%d pods/a/x 2@%d->3", three, two)})
	wantEqual(t, "events from the oldest", next(t, watch(t, s, "pods/", 0), 1), []string{fmt.Sprintf("%d pods/a/x 2@%d->3", three, two)})
	if err := s.Compact(t.Context(), one); err != nil {
		t.Errorf("compact again: %v", err)
	}
	// Clients without bookmarks resume at the last change of their resource, however old that is.
	txn(t, s, put("nodes/n", "1", 0), put("nodes/o", "1", 0))
	if err := s.Compact(t.Context(), s.Revision()); err != nil {
		t.Fatal(err)
	}
	watch(t, s, "pods/", three)
	watch(t, s, "secrets/", one)
	// The latest values are never dropped.
	if err := s.Compact(t.Context(), three); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Get(t.Context(), "pods/a/x", store.ReadOptions{}); errors.Is(err, store.ErrCompacted) {
		t.Error("the latest value was compacted")
	}
}

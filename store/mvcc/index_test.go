package mvcc_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"skiff/store"
	"skiff/store/mvcc"
)

// podTable returns n pods at revision 1. Only the one with the number chosen is on the node "a".
func podTable(n, chosen int) *mvcc.Table {
	table := mvcc.NewTable()
	for i := range n {
		table.Put(store.Item{Key: podKey(i), Value: []byte("other"), Revision: 1})
	}
	table.Put(store.Item{Key: podKey(chosen), Value: []byte("a"), Revision: 1})
	return table
}

func podKey(i int) string { return fmt.Sprintf("pods/%04d", i) }

func assign(t *testing.T, s *mvcc.State, node string, pods ...int) {
	t.Helper()
	var ops []store.Op
	for _, i := range pods {
		ops = append(ops, store.Op{Key: podKey(i), Value: []byte(node), Expect: store.AnyRevision})
	}
	if _, err := s.Apply(ops); err != nil {
		t.Fatal(err)
	}
	s.EndBatch()
}

// podsOnA lists the pods of the node "a". It also returns how often a value was looked at.
func podsOnA(t *testing.T, s *mvcc.State) (keys []string, reads int) {
	t.Helper()
	list, err := s.List("pods/", store.ListOptions{
		Filter: func(_ string, value []byte, _ int64) bool { reads++; return string(value) == "a" },
		Field: &store.Field{Name: "node", Value: "a", Read: func(_ string, value []byte) (string, bool) {
			reads++
			return string(value), string(value) != "unreadable"
		}},
	})
	if err != nil {
		t.Error(err)
	}
	for _, item := range list.Items {
		keys = append(keys, item.Key)
	}
	return keys, reads
}

// TestIndexFollowsChanges checks the result of a second list, and whether it had to scan.
func TestIndexFollowsChanges(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testing.T, *mvcc.State)
		want   []int
		scans  bool
	}{
		"nothing":    {func(*testing.T, *mvcc.State) {}, []int{7}, false},
		"moved":      {func(t *testing.T, s *mvcc.State) { assign(t, s, "a", 3); assign(t, s, "b", 7) }, []int{3}, false},
		"evicted":    {func(t *testing.T, s *mvcc.State) { assign(t, s, "a", 1, 2, 3, 4, 5) }, []int{1, 2, 3, 4, 5, 7}, true},
		"compacted":  {func(t *testing.T, s *mvcc.State) { assign(t, s, "a", 3); s.Compact(2) }, []int{3, 7}, true},
		"advanced":   {func(t *testing.T, s *mvcc.State) { assign(t, s, "a", 3); s.Advance(9) }, []int{3, 7}, true},
		"replaced":   {func(_ *testing.T, s *mvcc.State) { s.Reset(podTable(mvcc.MinIndexed, 8), 1) }, []int{8}, true},
		"unreadable": {func(t *testing.T, s *mvcc.State) { assign(t, s, "unreadable", 2); assign(t, s, "a", 3) }, []int{3, 7}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := mvcc.NewState(podTable(mvcc.MinIndexed, 7), 1, mvcc.Limits{Events: 4})
			podsOnA(t, s)
			c.change(t, s)
			var want []string
			for _, i := range c.want {
				want = append(want, podKey(i))
			}
			got, reads := podsOnA(t, s)
			if !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			if scanned := reads >= mvcc.MinIndexed; scanned != c.scans {
				t.Errorf("the list read %d values, want a scan: %t", reads, c.scans)
			}
		})
	}
}

func TestIndexExistsOnlyWhileUseful(t *testing.T) {
	s := mvcc.NewState(podTable(mvcc.MinIndexed-1, 7), 1, mvcc.Limits{})
	want := func(when string, n int) {
		t.Helper()
		if got := s.Indexes(); got != n {
			t.Errorf("%s: %d indexes, want %d", when, got, n)
		}
	}
	podsOnA(t, s)
	want("with few keys", 0)
	assign(t, s, "b", mvcc.MinIndexed)
	want("after a write", 0)
	for range 2 {
		podsOnA(t, s)
		s.Compact(s.Revision())
		want("while there are lists", 1)
	}
	s.Compact(s.Revision())
	want("without lists", 0)
}

// TestIndexUnderConcurrency lists while transactions replace the only pod of a node by another.
func TestIndexUnderConcurrency(t *testing.T) {
	s := mvcc.NewState(podTable(mvcc.MinIndexed, 0), 1, mvcc.Limits{Events: 64})
	var wg sync.WaitGroup
	defer wg.Wait()
	for range 4 {
		wg.Go(func() {
			for range 200 {
				if got, _ := podsOnA(t, s); len(got) != 1 {
					t.Errorf("got %v, want one pod", got)
					return
				}
			}
		})
	}
	for i := range 2000 {
		if _, err := s.Apply([]store.Op{
			{Key: podKey(i), Value: []byte("other"), Expect: store.AnyRevision},
			{Key: podKey(i + 1), Value: []byte("a"), Expect: store.AnyRevision},
		}); err != nil {
			t.Fatal(err)
		}
		s.EndBatch()
	}
}

package mvcc_test

import (
	"testing"

	"skiff/store"
	"skiff/store/mvcc"
)

// TestSize checks that the size follows all changes, whether they come before or after Measure.
func TestSize(t *testing.T) {
	ops := []store.Op{
		{Key: "a", Value: make([]byte, 100)},
		{Key: "empty", Value: []byte{}},
		{Key: "old", Value: make([]byte, 7)},
		{Key: "missing"},
		{Key: "empty"},
		{Key: "a", Value: make([]byte, 30)},
	}
	const want = 1 + 30 + 3 + 7 + 2*16
	for measureAt := range ops {
		table := mvcc.NewTable()
		table.Put(store.Item{Key: "old", Value: make([]byte, 1000), Revision: 1})
		s := mvcc.NewState(table, 1, mvcc.Limits{})
		for i, op := range ops {
			if _, known := s.Size(); known != (i > measureAt) {
				t.Errorf("measured at step %d: known is %t before step %d", measureAt, known, i)
			}
			if i >= measureAt {
				if err := s.Measure(); err != nil {
					t.Fatal(err)
				}
			}
			op.Expect = store.AnyRevision
			if _, err := s.Apply([]store.Op{op}); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := s.Size(); got != want {
			t.Errorf("measured at step %d: the size is %d, want %d", measureAt, got, want)
		}
		s.Reset(mvcc.NewTable(), 10)
		if err := s.Measure(); err != nil {
			t.Fatal(err)
		}
		if got, known := s.Size(); got != 0 || !known {
			t.Errorf("after a reset, the size is %d (known: %t)", got, known)
		}
	}
}

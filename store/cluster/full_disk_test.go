package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/raftlog"
	"skiff/store/storetest"
)

// disk can be full for new journals.
type disk struct{ full atomic.Bool }

func (d *disk) openJournal(path string, size int64) (raftlog.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.Size() < size {
		if err = f.Truncate(size); d.full.Load() {
			err = errors.Join(syscall.ENOSPC, os.Remove(path))
		}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// TestReserve fills the disks of all servers. Changes and deletions still work on each of them, but never use so much space
// that the cluster loses its leader, however many there are at the same time.
func TestReserve(t *testing.T) {
	var d disk
	c := &servers{t: t, net: storetest.NewNetwork(t), dir: t.TempDir(), open: map[string]*cluster.Store{}, openJournal: d.openJournal}
	c.startAll([]string{"a", "b", "c"})
	d.full.Store(true)
	large := make([]byte, 10<<10)
	put := func(server, key string, reserve bool) error {
		ctx := t.Context()
		if reserve {
			ctx = store.WithReserve(ctx)
		}
		_, err := c.open[server].Txn(ctx, store.Op{Key: key, Value: large, Expect: store.AnyRevision})
		return err
	}
	leader := c.leader()
	var err error
	count := 0
	// The first leader may hand over before the others know that their disks are full, too.
	for range 3 {
		for err = nil; err == nil; count++ {
			err = put(leader, fmt.Sprint("pods/", count), false)
		}
		if !errors.Is(err, store.ErrNoSpace) {
			t.Fatal(err)
		}
		for range 500 { // more than a journal holds
			if err := put(leader, "pods/0", false); err != nil {
				t.Fatalf("a change that adds nothing: %v", err)
			}
		}
	}
	for _, name := range c.names {
		if err := put(name, "pods/new", false); !errors.Is(err, store.ErrNoSpace) {
			t.Errorf("a write through %s: %v", name, err)
		}
		if err := put(name, "pods/deleted", true); err != nil {
			t.Errorf("a deletion through %s: %v", name, err)
		}
	}
	var deletions sync.WaitGroup
	for i := range 100 {
		deletions.Go(func() {
			if err := put(c.names[i%3], fmt.Sprint("pods/deleted-", i), true); err != nil && !errors.Is(err, store.ErrNoSpace) {
				t.Error(err)
			}
		})
	}
	deletions.Wait()
	if _, _, err := c.open[leader].Get(t.Context(), "pods/deleted", store.ReadOptions{}); err != nil {
		t.Errorf("a read: %v", err)
	}
	d.full.Store(false)
	for _, name := range c.names {
		// A leader notices the free space at its next check.
		c.await("a write through "+name, func() bool { return put(name, "pods/later", false) == nil })
	}
}

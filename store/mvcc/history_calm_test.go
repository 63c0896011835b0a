package mvcc

import (
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/host/memory"
	"skiff/store"
)

func TestHistoryShrinksAfterBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, revision := newHistory(0, Limits{Bytes: DefaultBytes}), int64(0)
		write := func(key string, size int) {
			revision++
			e := &store.Event{}
			e.Key, e.Value, e.Revision = key, make([]byte, size), revision
			h.add([]*store.Event{e}, revision)
			time.Sleep(time.Second)
		}
		has := func(prefix string, after int64) bool {
			_, ok := h.between(prefix, after, revision, 0)
			return ok
		}
		write("nodes/a", 100)
		for range 300 {
			write("pods/a", 40<<10)
		}
		if !has("pods/", 0) {
			t.Error("a busy cluster has lost history")
		}
		for range 2 * memory.CalmTime / time.Second {
			write("leases/a", 100)
		}
		if has("pods/", 200) || !has("pods/", 300) || !has("nodes/", 0) {
			t.Error("want the end of the burst, and all of a quiet resource")
		}
	})
}

package cluster_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
	"skiff/store/cluster"
)

// renew writes a key patiently, and returns how long that took.
func renew(t *testing.T, s store.Store, key string) time.Duration {
	begin := time.Now()
	if _, err := s.Txn(t.Context(), store.Op{Key: key, Value: []byte("1"), Expect: store.AnyRevision, Volatile: true, Patient: true}); err != nil {
		t.Error(err)
	}
	return time.Since(begin)
}

// TestPatience checks that the renewals of a second are committed together, and that other writes do not wait for them.
func TestPatience(t *testing.T) {
	withTrio(t, func(c *servers) {
		time.Sleep(time.Until(time.Now().Add(store.Patience).Truncate(store.Patience)))
		var renewals sync.WaitGroup
		for i := range 9 {
			time.Sleep(store.Patience / 10)
			renewals.Go(func() {
				if took := renew(c.t, c.open["q"], fmt.Sprint("leases/", i)); took > store.Patience {
					c.t.Errorf("a renewal took %s", took)
				}
			})
		}
		c.write("q", "pods/urgent", "1")
		if n, err := c.open["p"].Count(c.t.Context(), "leases/"); n != 0 || err != nil {
			c.t.Errorf("%d renewals were committed before their time, %v", n, err)
		}
		renewals.Wait()
		if n, err := c.open["p"].Count(c.t.Context(), "leases/"); n != 9 || err != nil {
			c.t.Errorf("%d renewals were committed, %v", n, err)
		}
	})
}

// TestSingleServerNeedsNoPatience checks that nothing waits where nothing is synced.
func TestSingleServerNeedsNoPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if took := renew(t, open(t, cluster.Config{Dir: t.TempDir()}), "leases/a"); took > 0 {
			t.Errorf("a renewal took %s", took)
		}
	})
}

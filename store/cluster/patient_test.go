package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
		const cycle = 3 * time.Second
		time.Sleep(2*cycle - store.Patience - time.Duration(time.Now().UnixNano())%cycle)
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

// TestCrowdDoesNotWait checks that a flood of renewals cannot keep the seats of the API server by waiting.
func TestCrowdDoesNotWait(t *testing.T) {
	withTrio(t, func(c *servers) {
		const cycle, maxWaiting = 3 * time.Second, 32
		for _, crowd := range []int{maxWaiting, 100, 700} {
			time.Sleep(2*cycle - store.Patience - time.Duration(time.Now().UnixNano())%cycle)
			var renewals sync.WaitGroup
			var waited atomic.Int32
			for i := range crowd {
				renewals.Go(func() {
					if renew(c.t, c.open["q"], fmt.Sprint("leases/", i)) > store.Patience/2 {
						waited.Add(1)
					}
				})
			}
			renewals.Wait()
			if n := waited.Load(); n >= maxWaiting {
				c.t.Errorf("%d of %d renewals waited", n, crowd)
			}
		}
	})
}

// TestHoldersFallIntoStep checks that operators, whenever and on whichever server they begin, soon renew at the same moment.
func TestHoldersFallIntoStep(t *testing.T) {
	withTrio(t, func(c *servers) {
		const operators, retryPeriod = 30, 2 * time.Second
		var holders sync.WaitGroup
		renewed, end := make([]time.Time, operators), time.Now().Add(20*time.Second)
		for i := range operators {
			time.Sleep(101 * time.Millisecond)
			holders.Go(func() {
				for ; renewed[i].Before(end); time.Sleep(retryPeriod) {
					if took := renew(c.t, c.open[c.names[i%3]], fmt.Sprint("leases/", i)); took > store.Patience+100*time.Millisecond {
						c.t.Errorf("a renewal took %s", took)
					}
					renewed[i] = time.Now()
				}
			})
		}
		holders.Wait()
		if apart := slices.MaxFunc(renewed, time.Time.Compare).Sub(slices.MinFunc(renewed, time.Time.Compare)); apart > 100*time.Millisecond {
			c.t.Errorf("the last renewals were %s apart", apart)
		}
	})
}

// TestSharedRenewalsAreDifferences checks that renewals which share an entry take little of the log, in whichever order they arrive.
func TestSharedRenewalsAreDifferences(t *testing.T) {
	withTrio(t, func(c *servers) {
		const leases, size, rounds = 10, 500, 20
		var revisions [leases]int64
		for round := range rounds {
			var renewals sync.WaitGroup
			for _, i := range rand.Perm(leases) {
				renewals.Go(func() {
					value := fmt.Append(nil, strings.Repeat(fmt.Sprint(i), size), round)
					got, err := c.open["q"].Txn(c.t.Context(), store.Op{Key: fmt.Sprint("leases/", i), Value: value, Expect: revisions[i], Volatile: true, Patient: true})
					if err != nil {
						c.t.Error(err)
						return
					}
					revisions[i] = got[0]
				})
				synctest.Wait()
			}
			renewals.Wait()
		}
		c.closeAll()
		files, err := cluster.OpenFiles(c.config("r").Dir)
		if err != nil {
			c.t.Fatal(err)
		}
		defer files.Close()
		if got, all := files.Log.Size(), int64(leases*size*rounds); got > all/4 {
			c.t.Errorf("renewals of %d bytes take %d of the log", all, got)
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

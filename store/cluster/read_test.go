package cluster_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/storetest"
)

// TestLeaderAppliesLast lets a follower apply a committed change before the leader does. Once a client has seen it
// there, no server may answer with the state before.
func TestLeaderAppliesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &servers{t: t, net: storetest.NewNetwork(t), dir: t.TempDir(), open: map[string]*cluster.Store{}, names: []string{"a"}}
		var stall atomic.Bool
		resume := make(chan struct{})
		cfg := c.config("a")
		cfg.Changed = func() { // the state machine calls this for a new server
			if stall.Load() {
				<-resume
			}
		}
		leader := c.start(cfg)
		t.Cleanup(c.closeAll)
		follower := c.join("b")
		c.write("b", "pods/x", "old")
		time.Sleep(10 * time.Second)

		stall.Store(true)
		c.join("c")
		c.await("the leader adds a server", func() bool { return follower.IsServer("c") })
		var clients sync.WaitGroup
		clients.Go(func() { put(t, leader, "pods/x", "new", false) })
		c.await("the follower applies the change", func() bool {
			item, _, _ := follower.Get(t.Context(), "pods/x", store.ReadOptions{Stale: true})
			return string(item.Value) == "new"
		})
		clients.Go(func() {
			if item, _, err := leader.Get(t.Context(), "pods/x", store.ReadOptions{}); err != nil || string(item.Value) != "new" {
				t.Errorf("the leader answers %q, %v", item.Value, err)
			}
		})
		time.Sleep(time.Second)
		close(resume)
		clients.Wait()
	})
}

// TestReadAfterElection reads while the last entries of the log are those that never reach the state machine.
func TestReadAfterElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		c.write("a", "pods/x", "1")
		c.stop("a")
		c.leader()
		for name, s := range c.open {
			if item, _, err := s.Get(t.Context(), "pods/x", store.ReadOptions{}); err != nil || string(item.Value) != "1" {
				t.Errorf("%s answers %q, %v", name, item.Value, err)
			}
		}
	})
}

// TestReadIgnoresEarlierAnswers delivers answers to the leader that were sent before a read began, as happens to a process
// that was paused. The others may have elected another leader since.
func TestReadIgnoresEarlierAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		c.write("a", "pods/x", "1")
		c.wantRead("a", nil)
		c.net.Cut([]string{"b", "c"}, []string{"a"})
		var clients sync.WaitGroup
		clients.Go(func() { c.wantRead("a", nil) })
		synctest.Wait()
		c.net.Cut([]string{"a"}, []string{"b", "c"})
		clients.Go(func() { c.wantRead("a", store.ErrUnavailable) })
		synctest.Wait()
		c.net.Reconnect("b", "a") // this answer confirms the first read
		synctest.Wait()
		c.net.Reconnect("c", "a") // and this one must not confirm the second
		clients.Wait()
	})
}

// TestReadIgnoresStandbys leaves the leader with what would be a majority if a server on standby had a vote.
func TestReadIgnoresStandbys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c", "d", "e")
		c.join("standby")
		c.write("standby", "pods/x", "1")
		synctest.Wait()
		minority, majority := []string{"a", "b", "standby"}, []string{"c", "d", "e"}
		c.net.Cut(minority, majority)
		c.net.Cut(majority, minority)
		c.wantRead("a", store.ErrUnavailable)
	})
}

// TestReadWithSilentVoter checks that reads only wait for a majority.
func TestReadWithSilentVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		c.write("b", "pods/x", "1")
		c.net.Cut([]string{"c"}, []string{"a", "b"})
		begin := time.Now()
		for range 10 {
			c.wantRead("a", nil)
			c.wantRead("b", nil)
		}
		if waited := time.Since(begin); waited > 0 {
			t.Errorf("the reads have waited for %s of virtual time", waited)
		}
	})
}

// wantRead checks the error of a linearizable read of pods/x.
func (c *servers) wantRead(server string, want error) {
	c.t.Helper()
	if _, _, err := c.open[server].Get(c.t.Context(), "pods/x", store.ReadOptions{}); !errors.Is(err, want) {
		c.t.Errorf("a read on %s: got %v, want %v", server, err, want)
	}
}

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/raftlog"
	"skiff/store/storetest"
)

// servers are the stores of one cluster, in one process and on an in-memory network.
type servers struct {
	t     *testing.T
	net   *storetest.Network
	dir   string
	names []string
	open  map[string]*cluster.Store
	// openJournal, if not nil, opens the journals of all servers.
	openJournal func(path string, size int64) (raftlog.File, error)
}

// newServers returns a cluster in which the first server leads and all are voters.
func newServers(t *testing.T, names ...string) *servers {
	t.Helper()
	c := &servers{t: t, net: storetest.NewNetwork(t), dir: t.TempDir(), open: map[string]*cluster.Store{}}
	c.startAll(names)
	return c
}

func (c *servers) startAll(names []string) {
	c.t.Helper()
	c.t.Cleanup(c.closeAll)
	for _, name := range names {
		c.join(name)
	}
	c.await("all have a vote", func() bool {
		voters := 0
		for _, s := range c.open[names[0]].Servers(c.t.Context()) {
			if s.Voter {
				voters++
			}
		}
		return voters == len(names)
	})
	// The leader lists a voter before the others have heard of it. Without the leader, they could not elect another yet.
	time.Sleep(50 * time.Millisecond)
}

func (c *servers) config(name string) cluster.Config {
	return cluster.Config{
		Dir: filepath.Join(c.dir, name), NodeID: name, Network: c.net.Host(name), JournalSize: 1 << 20, OpenJournal: c.openJournal,
		Logger: slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("on", name),
	}
}

// join starts a server with an empty directory. The first server creates the cluster.
func (c *servers) join(name string) *cluster.Store {
	c.t.Helper()
	cfg := c.config(name)
	if len(c.names) > 0 {
		cfg.Cluster, cfg.Seeds = c.open[c.names[0]].Cluster(), c.names[:1]
	}
	s := c.start(cfg)
	c.names = append(c.names, name)
	return s
}

func (c *servers) start(cfg cluster.Config) *cluster.Store {
	c.t.Helper()
	s, err := cluster.Open(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.open[cfg.NodeID] = s
	return s
}

func (c *servers) stop(name string) {
	c.t.Helper()
	if err := c.open[name].Close(); err != nil {
		c.t.Errorf("close %s: %v", name, err)
	}
	delete(c.open, name)
}

func (c *servers) closeAll() {
	for name := range c.open {
		c.stop(name)
	}
}

// await waits for a condition, possibly in virtual time.
func (c *servers) await(what string, so func() bool) {
	c.t.Helper()
	for begin := time.Now(); !so(); time.Sleep(50 * time.Millisecond) {
		if time.Since(begin) > time.Minute {
			c.t.Fatalf("%s: not within a minute", what)
		}
	}
}

// leader returns the leader on which all open servers agree.
func (c *servers) leader() string {
	c.t.Helper()
	leader := ""
	c.await("all follow one leader", func() bool {
		leader = ""
		for _, s := range c.open {
			for _, one := range s.Servers(c.t.Context()) {
				if one.Leader && leader == "" {
					leader = one.ID
				} else if one.Leader && leader != one.ID {
					return false
				}
			}
		}
		return c.open[leader] != nil
	})
	return leader
}

// write writes a value through a server, and retries until the write succeeds.
func (c *servers) write(server, key, value string) {
	c.t.Helper()
	c.await("a write through "+server, func() bool {
		_, err := c.open[server].Txn(c.t.Context(), store.Op{Key: key, Value: []byte(value), Expect: store.AnyRevision})
		if err != nil && !errors.Is(err, store.ErrUnknownOutcome) && !errors.Is(err, store.ErrUnavailable) {
			c.t.Fatal(err)
		}
		return err == nil
	})
}

// TestServers runs the suite against the leader and a follower of a cluster of three.
func TestServers(t *testing.T) {
	for i, which := range []string{"leader", "follower"} {
		t.Run(which, func(t *testing.T) {
			storetest.Run(t, func(t *testing.T) store.Store {
				c := newServers(t, "a", "b", "c")
				return c.open[c.names[i]]
			})
		})
	}
}

// TestLeaderGone checks that the others continue without a partitioned leader, which rejects writes
// and serves stale reads meanwhile, and then follows the new leader.
func TestLeaderGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		put(t, c.open["b"], "pods/x", "1", false)
		c.net.Cut([]string{"a"}, []string{"b", "c"})
		c.net.Cut([]string{"b", "c"}, []string{"a"})
		c.write("b", "pods/x", "2")
		time.Sleep(10 * time.Second)
		begin := time.Now()
		_, err := c.open["a"].Txn(t.Context(), store.Op{Key: "pods/x", Value: []byte("3"), Expect: store.AnyRevision})
		if want := "no leader: 1 of 3 servers can be reached; start the others or, if they are lost for good, restart the remaining one with `skiff server --recover`"; err == nil || err.Error() != want || time.Since(begin) > 0 {
			t.Errorf("a write without a majority: %v after %s, want at once: %s", err, time.Since(begin), want)
		}
		if item, _, err := c.open["a"].Get(t.Context(), "pods/x", store.ReadOptions{Stale: true}); err != nil || string(item.Value) != "1" {
			t.Errorf("a read without a majority: %q, %v", item.Value, err)
		}
		c.net.Heal()
		c.await("the old leader follows", func() bool {
			item, _, err := c.open["a"].Get(t.Context(), "pods/x", store.ReadOptions{})
			return err == nil && string(item.Value) == "2"
		})
	})
}

// TestRestarts restarts one server after the other, while another one writes.
func TestRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		for round := range 6 {
			name := c.names[round%3]
			writer := c.names[(round+1)%3]
			c.stop(name)
			want := fmt.Sprint(round)
			c.write(writer, "pods/x", want)
			s := c.start(c.config(name))
			c.await(name+" has what was written", func() bool {
				item, _, err := s.Get(t.Context(), "pods/x", store.ReadOptions{})
				return err == nil && string(item.Value) == want
			})
		}
	})
}

// TestJoinAfterPurge checks that a server can join one that was restarted after a purge, whose log
// starts after its last snapshot.
func TestJoinAfterPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a")
		c.write("a", "secrets/x", "old")
		if err := c.open["a"].Purge(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		c.write("a", "pods/x", "here")
		c.stop("a")
		c.start(c.config("a"))
		c.write("a", "pods/y", "here")
		c.join("b")
		c.await("b has a vote", func() bool {
			return slices.ContainsFunc(c.open["a"].Servers(t.Context()), func(s cluster.Server) bool { return s.ID == "b" && s.Voter })
		})
	})
}

// TestFence checks that fenced changes of a server are rejected after it has lost leadership, even
// if other servers accept changes.
func TestFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		ctx, err := c.open["a"].Lead(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		op := store.Op{Key: "pods/x", Value: []byte("as leader"), Expect: store.AnyRevision}
		if _, err := c.open["a"].Txn(ctx, op); err != nil {
			t.Fatal(err)
		}
		c.net.Cut([]string{"a"}, []string{"b", "c"})
		c.write("b", "pods/x", "new")
		c.net.Heal()
		c.await("the old leader follows", func() bool {
			_, err := c.open["a"].Txn(t.Context(), store.Op{Key: "pods/y", Value: []byte("1"), Expect: store.AnyRevision})
			return err == nil
		})
		<-ctx.Done()
		if _, err := c.open["a"].Txn(context.WithoutCancel(ctx), op); !errors.Is(err, store.ErrFenced) {
			t.Errorf("a late change of a leader that was replaced: %v", err)
		}
	})
}

// TestFailover partitions one leader after the other, and reports how long writes failed.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		var took []time.Duration
		for round := range 40 {
			leader := c.leader()
			others := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return name == leader })
			c.net.Cut([]string{leader}, others)
			c.net.Cut(others, []string{leader})
			begin := time.Now()
			c.write(others[0], "pods/x", fmt.Sprint(round))
			took = append(took, time.Since(begin))
			c.net.Heal()
			time.Sleep(3 * time.Second)
		}
		slices.Sort(took)
		t.Logf("no leader for %s (median), %s (90 %%), %s (longest)", took[len(took)/2], took[len(took)*9/10], took[len(took)-1])
	})
}

package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/rpc"
)

// show returns the members of the cluster as "name@address", with * for the leader, and non-voters
// in brackets.
func (c *servers) show(on string) string {
	var list []string
	for _, s := range c.open[on].Servers(c.t.Context()) {
		text := s.ID
		if s.Address != s.ID {
			text += "@" + s.Address
		}
		if s.Leader {
			text += "*"
		}
		if !s.Voter {
			text = "(" + text + ")"
		}
		list = append(list, text)
	}
	return strings.Join(list, " ")
}

func (c *servers) awaitServers(on, want string) {
	c.t.Helper()
	got := ""
	for begin := time.Now(); time.Since(begin) < time.Hour; time.Sleep(time.Second) {
		if got = c.show(on); got == want {
			return
		}
	}
	c.t.Fatalf("servers as %s sees them: %s, want %s", on, got, want)
}

// TestStandby checks that a standby server replaces a voter that is permanently lost.
func TestStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c", "d", "e")
		c.join("f")
		c.awaitServers("f", "a* b c d e (f)")
		c.stop("b")
		time.Sleep(9 * time.Minute)
		c.awaitServers("f", "a* b c d e (f)")
		c.awaitServers("a", "a* (b) c d e f")
	})
}

func TestRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		var log lockedBuffer
		c.stop("c")
		cfg := c.config("c")
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.start(cfg)
		c.awaitServers("c", "a* b c")

		// The leader can be removed as well.
		if err := c.open["b"].Remove(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		c.await("another one leads", func() bool { return !strings.Contains(c.show("b"), "a") && strings.Contains(c.show("b"), "*") })
		if err := c.open["a"].Close(); err != nil {
			t.Error(err)
		}
		delete(c.open, "a")

		c.net.Cut([]string{"b"}, []string{"c"})
		c.net.Cut([]string{"c"}, []string{"b"})
		time.Sleep(time.Minute)
		c.net.Heal()
		time.Sleep(time.Minute)
		if err := c.open["b"].Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		c.awaitServers("b", "b*")
		put(t, c.open["b"], "pods/x", "1", false)
		c.await("the removed server says what to do", func() bool {
			return strings.Contains(log.String(), "no longer belongs to the cluster: it was removed, or the others were recovered or restored; run `skiff rejoin server")
		})
	})
}

// TestRemovedOfTwo restarts a server that the only other one has removed.
func TestRemovedOfTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b")
		if err := c.open["a"].Remove(t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
		put(t, c.open["a"], "pods/x", "1", false)
		if item, _, err := c.open["b"].Get(t.Context(), "pods/x", store.ReadOptions{}); err == nil && string(item.Value) != "1" {
			t.Errorf("the removed server has read %q", item.Value)
		}
		c.stop("b")
		var log lockedBuffer
		cfg := c.config("b")
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.start(cfg)
		c.await("it says what to do", func() bool { return strings.Contains(log.String(), "no longer belongs to the cluster") })
	})
}

// TestRemovedStaysRemoved removes the leader of two servers through the other one, while it still
// runs. It looks for the new leader, and must not be added again with its old data.
func TestRemovedStaysRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b")
		if err := c.open["b"].Remove(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		// What it sends if it learns of its removal while it looks for the leader.
		if err := c.open["b"].Add(t.Context(), "a", "a", false); !errors.Is(err, rpc.ErrRefused) || err.Error() != "server a no longer belongs to the cluster: run `skiff rejoin server` on it" {
			t.Errorf("a removed server was added with its old data: %v", err)
		}
		time.Sleep(time.Minute)
		c.stop("a")
		c.awaitServers("b", "b*")
		put(t, c.open["b"], "pods/x", "1", false)
	})
}

// TestRemoveRefused checks that a server cannot be removed if the others need it for a majority.
func TestRemoveRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		c.stop("c")
		err := c.open["a"].Remove(t.Context(), "b")
		if want := "without server b, only 1 of 2 voters would be reachable, which is not a quorum"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if err := c.open["b"].Remove(t.Context(), "c"); err != nil {
			t.Error(err)
		}
		c.awaitServers("b", "a* b")
	})
}

// TestRemoveOnlyVoter checks that a server stays until another one can vote.
func TestRemoveOnlyVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a")
		if err := c.open["a"].Add(t.Context(), "b", "b", true); err != nil {
			t.Fatal(err)
		}
		err := c.open["a"].Remove(t.Context(), "a")
		if want := "without server a, no server would vote: wait until another one has caught up"; err == nil || err.Error() != want || errors.Is(err, rpc.ErrRefused) {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

// TestComeBack restarts servers with another address, or with an empty disk and the same name.
func TestComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		if err := c.open["a"].Add(t.Context(), "b", "elsewhere", true); err == nil || err.Error() != "the name b is taken by the server at b: choose another one" {
			t.Errorf("a second server of that name: %v", err)
		}
		c.stop("b")
		cfg := c.config("b")
		cfg.Network = c.net.Host("elsewhere")
		c.start(cfg)
		c.awaitServers("a", "a* b@elsewhere c")

		c.stop("c")
		cfg = c.config("c")
		if err := os.RemoveAll(cfg.Dir); err != nil {
			t.Fatal(err)
		}
		cfg.Cluster = c.open["a"].Cluster()
		c.start(cfg)
		if err := c.open["b"].Add(t.Context(), "c", "c", true); err != nil {
			t.Fatal(err)
		}
		put(t, c.open["c"], "pods/x", "1", false)
		c.awaitServers("c", "a* b@elsewhere c")

		// All servers restart at the same time, as after a power cut, and the leader has a new
		// address.
		for _, name := range c.names {
			c.stop(name)
		}
		cfg = c.config("a")
		cfg.Network = c.net.Host("there")
		c.start(cfg)
		cfg = c.config("b")
		cfg.Network = c.net.Host("elsewhere")
		c.start(cfg)
		c.start(c.config("c"))
		c.await("a is known at its new address", func() bool { return strings.Contains(c.show("c"), "a@there") })
		c.write("a", "pods/x", "2")
	})
}

// TestJoinLarge checks that a server can join with a snapshot, after the start of the log was
// deleted.
func TestJoinLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a")
		c.stop("a")
		cfg := c.config("a")
		cfg.SnapshotEntries, cfg.TrailingLogs = 100, 1
		s := c.start(cfg)
		for i := range 1000 {
			put(t, s, fmt.Sprintf("pods/%d", i), strings.Repeat("x", 1000), false)
		}
		b := c.join("b")
		c.awaitServers("b", "a* b")
		if got, want := dump(t, b), dump(t, s); got != want {
			t.Errorf("%d bytes of state, want %d", len(got), len(want))
		}
		put(t, b, "pods/0", "new", false)
		c.stop("b")
		b = c.start(c.config("b"))
		c.await("b is back", func() bool {
			item, _, err := b.Get(t.Context(), "pods/0", store.ReadOptions{})
			return err == nil && string(item.Value) == "new"
		})
		if got, want := dump(t, b), dump(t, s); got != want {
			t.Errorf("%d bytes of state after a restart, want %d", len(got), len(want))
		}
	})
}

// TestLostLog checks that a voter that has lost its log does not vote again.
func TestLostLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		time.Sleep(time.Minute) // until b has noted that it has joined
		c.stop("b")
		cfg := c.config("b")
		if err := os.RemoveAll(cfg.Dir + "/raft"); err != nil {
			t.Fatal(err)
		}
		s, err := cluster.Open(cfg)
		if err == nil {
			_ = s.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "the raft log in") {
			t.Errorf("opened without its log: %v", err)
		}
	})
}

type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

var _ io.Writer = &lockedBuffer{}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// TestWitness checks that one of two servers can continue without the other if there is a witness.
// The witness must transfer leadership as soon as possible, and serve no clients.
func TestWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a")
		for _, name := range []string{"b", "w"} {
			cfg := c.config(name)
			cfg.Cluster, cfg.Seeds, cfg.Witness = c.open["a"].Cluster(), []string{"a"}, name == "w"
			c.start(cfg)
		}
		c.awaitServers("a", "a* b w")
		put(t, c.open["a"], "pods/x", "0", false)
		time.Sleep(time.Minute)
		if got := c.open["a"].Reachable(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("clients are sent to %v", got)
		}
		for round := range 10 {
			gone, stays := []string{"a", "b"}[round%2], []string{"b", "a"}[round%2]
			// The remaining server may lack entries that the witness has.
			c.net.Cut([]string{"a", "w"}, []string{"b"})
			c.net.Cut([]string{"b"}, []string{"a", "w"})
			if gone == "a" {
				c.write("a", "pods/x", fmt.Sprint(round))
			}
			c.stop(gone)
			c.net.Heal()
			c.write(stays, "pods/y", fmt.Sprint(round))
			if leader := c.leader(); leader != stays {
				t.Errorf("%s leads", leader)
			}
			if item, _, err := c.open[stays].Get(t.Context(), "pods/x", store.ReadOptions{}); err != nil || gone == "a" && string(item.Value) != fmt.Sprint(round) {
				t.Errorf("%s has %q, %v", stays, item.Value, err)
			}
			c.start(c.config(gone))
			c.awaitServers(stays, map[string]string{"a": "a* b w", "b": "a b* w"}[stays])
		}
	})
}

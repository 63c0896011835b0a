package cluster_test

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
	"skiff/store/cluster"
)

// backup returns what Backup writes.
func backup(t *testing.T, s *cluster.Store) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.Backup(t.Context(), &b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func seed(t *testing.T, dir string, state []byte) {
	t.Helper()
	if err := cluster.Seed(dir, func(w io.Writer) error { _, err := w.Write(state); return err }); err != nil {
		t.Fatal(err)
	}
}

// TestSeed creates a new cluster from another one's backup.
func TestSeed(t *testing.T) {
	old := open(t, cluster.Config{Dir: t.TempDir(), NodeID: "old"})
	put(t, old, "pods/a/x", "1", false)
	put(t, old, "pods/a/gone", "1", false)
	if _, err := old.Txn(t.Context(), store.Op{Key: "pods/a/gone", Expect: store.AnyRevision}); err != nil {
		t.Fatal(err)
	}
	put(t, old, "leases/a", "1", true)
	state, want := backup(t, old), dump(t, old)
	// Revisions that clients saw after the backup must not be reused.
	seen := put(t, old, "pods/a/x", "lost", false)

	cfg := cluster.Config{Dir: t.TempDir(), NodeID: "new"}
	seed(t, cfg.Dir, state)
	s := open(t, cfg)
	if got := dump(t, s); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	if s.Cluster() == old.Cluster() {
		t.Error("it is the same cluster")
	}
	if _, err := s.Watch("pods/", seen); !errors.Is(err, store.ErrCompacted) {
		t.Errorf("a watch that goes on behind the backup: %v", err)
	}
	if next := put(t, s, "pods/a/y", "2", false); next <= seen {
		t.Errorf("the next revision is %d, clients have seen %d", next, seen)
	}
	want = dump(t, s)
	if got := dump(t, reopen(t, s, cfg)); got != want {
		t.Errorf("after a restart: got %s\nwant %s", got, want)
	}
}

// TestSeedCutShort checks that a start that was interrupted before it removed the seed is repeated.
func TestSeedCutShort(t *testing.T) {
	cfg := cluster.Config{Dir: t.TempDir(), NodeID: "one"}
	s := open(t, cfg)
	put(t, s, "pods/a/x", "1", false)
	state, want := backup(t, s), dump(t, s)
	put(t, s, "pods/a/x", "2", false)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	seed(t, cfg.Dir, state)
	if err := os.Remove(filepath.Join(cfg.Dir, "identity.json")); err != nil {
		t.Fatal(err)
	}
	if got := dump(t, open(t, cfg)); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestDamagedSeed(t *testing.T) {
	s := open(t, cluster.Config{Dir: t.TempDir(), NodeID: "one"})
	put(t, s, "pods/a/x", strings.Repeat("1", 1000), false)
	state := backup(t, s)
	dir := t.TempDir()
	seed(t, dir, state[:len(state)-20])
	if _, err := cluster.Open(cluster.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)}); err == nil || !strings.Contains(err.Error(), "start from the state of a backup") {
		t.Errorf("got %v", err)
	}
}

// TestRecover checks that one server can continue without the others, and that the others do not
// interfere when they return with their old data.
func TestRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b", "c")
		put(t, c.open["b"], "pods/x", "1", false)
		// The others are a majority without c, so wait until it has the write.
		if _, _, err := c.open["c"].Get(t.Context(), "pods/x", store.ReadOptions{}); err != nil {
			t.Fatal(err)
		}
		was := c.open["c"].Cluster()
		recover := func() (cluster.Recovered, error) {
			cfg := c.config("c")
			return cluster.Recover(t.Context(), cfg.Dir, cfg.Network, cfg.Logger)
		}
		c.stop("c")
		if _, err := recover(); err == nil || !strings.Contains(err.Error(), "the cluster is not lost") {
			t.Errorf("while the others go on: %v", err)
		}
		c.stop("a")
		time.Sleep(time.Minute) // b follows nobody now
		if _, err := recover(); err == nil || !strings.Contains(err.Error(), "2 of 3 servers are reachable, which is a quorum") {
			t.Errorf("while one of the others is there: %v", err)
		}
		c.stop("b")
		time.Sleep(time.Minute)
		r, err := recover()
		if err != nil || !slices.Equal(r.RemovedServers, []string{"a", "b"}) || r.Revision != 1 || time.Since(r.LastWritten) < 2*time.Minute {
			t.Errorf("recovered %+v, %v", r, err)
		}
		s := c.start(c.config("c"))
		if s.Cluster() == was {
			t.Error("it is the same cluster")
		}
		c.write("c", "pods/x", "2")

		// Together, these servers had a majority of the old cluster.
		c.restart("a b")
		time.Sleep(time.Minute)
		c.write("c", "pods/x", "3")
		if item, _, err := s.Get(t.Context(), "pods/x", store.ReadOptions{}); err != nil || string(item.Value) != "3" {
			t.Errorf("the recovered cluster has %q, %v", item.Value, err)
		}
		if got := c.show("c"); got != "c*" {
			t.Errorf("its servers are %s", got)
		}
		c.stop("a")
		c.stop("b")

		cfg := c.config("a")
		if err := os.RemoveAll(cfg.Dir); err != nil {
			t.Fatal(err)
		}
		cfg.Cluster, cfg.Seeds = s.Cluster(), []string{"c"}
		c.start(cfg)
		c.awaitServers("a", "c* a")
		if item, _, err := c.open["a"].Get(t.Context(), "pods/x", store.ReadOptions{}); err != nil || string(item.Value) != "3" {
			t.Errorf("a server that has joined again has %q, %v", item.Value, err)
		}
	})
}

// TestLeftBehind checks that a server logs what to do after the others have continued without it.
func TestLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "a", "b")
		c.stop("a")
		c.stop("b")
		cfg := c.config("a")
		if _, err := cluster.Recover(t.Context(), cfg.Dir, cfg.Network, cfg.Logger); err != nil {
			t.Fatal(err)
		}
		c.start(c.config("a"))
		var log lockedBuffer
		cfg = c.config("b")
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.start(cfg)
		c.await("it says so", func() bool { return strings.Contains(log.String(), "skiff rejoin server --server https://a ") })
	})
}

package cluster_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/fsm"
	"skiff/store/rpc"
)

// split cuts the network between two groups of servers.
func (c *servers) split(one, other string) {
	c.net.Cut(strings.Fields(one), strings.Fields(other))
	c.net.Cut(strings.Fields(other), strings.Fields(one))
}

func (c *servers) restart(names string) {
	c.t.Helper()
	for name := range strings.FieldsSeq(names) {
		if c.open[name] != nil {
			c.stop(name)
		}
	}
	for name := range strings.FieldsSeq(names) {
		c.start(c.config(name))
	}
}

func (c *servers) tryRecover(name string, insteadOf ...string) error {
	if c.open[name] != nil {
		c.stop(name)
	}
	cfg := c.config(name)
	_, err := cluster.Recover(c.t.Context(), cfg.Dir, cfg.Network, cfg.Logger, insteadOf...)
	return err
}

func (c *servers) recover(name string, insteadOf ...string) {
	c.t.Helper()
	if err := c.tryRecover(name, insteadOf...); err != nil {
		c.t.Fatal(err)
	}
	c.start(c.config(name))
}

// rejoin starts a server with an empty directory in the cluster of another one.
func (c *servers) rejoin(name, through string) {
	c.t.Helper()
	if c.open[name] != nil {
		c.stop(name)
	}
	cfg := c.config(name)
	if err := os.RemoveAll(cfg.Dir); err != nil {
		c.t.Fatal(err)
	}
	cfg.Cluster, cfg.Seeds = c.open[through].Cluster(), []string{through}
	c.start(cfg)
	c.await(name+" votes", func() bool {
		return slices.ContainsFunc(c.open[through].Servers(c.t.Context()), func(s cluster.Server) bool { return s.ID == name && s.Voter })
	})
}

// restore starts a server from a backup, in place of the store that it may have.
func (c *servers) restore(name string, state []byte) {
	c.t.Helper()
	if c.open[name] != nil {
		c.stop(name)
	}
	cfg, replaced := c.config(name), filepath.Join(c.t.TempDir(), "store")
	inPlace := os.Rename(cfg.Dir, replaced) == nil
	seed(c.t, cfg.Dir, state)
	if inPlace {
		if err := cluster.Inherit(cfg.Dir, replaced); err != nil {
			c.t.Fatal(err)
		}
	}
	c.start(cfg)
}

// settle lets all servers receive what was written, and all halves that can reach each other meet.
func settle() { time.Sleep(time.Minute) }

// wantWriters checks that exactly these servers take writes, and that all others that run say why they do not.
func (c *servers) wantWriters(names string) {
	c.t.Helper()
	writers := strings.Fields(names)
	for name, s := range c.open {
		if slices.Contains(writers, name) {
			c.write(name, "pods/through-"+name, "1")
			continue
		}
		_, err := s.Txn(c.t.Context(), store.Op{Key: "pods/late", Value: []byte("1"), Expect: store.AnyRevision})
		if e, ok := errors.AsType[*store.SupersededError](err); !ok || !slices.Contains(writers, e.Servers[0]) {
			c.t.Errorf("a write through %s: %v, want a referral to %s", name, err, names)
		}
		if cluster.SupersededIn(filepath.Join(c.dir, name)) == nil {
			c.t.Errorf("the files of %s do not say that it is superseded", name)
		}
		if _, _, err := s.Get(c.t.Context(), "pods/kept", store.ReadOptions{Stale: true}); err != nil {
			c.t.Errorf("the data of %s: %v", name, err)
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		if _, err := s.Lead(ctx); err == nil {
			c.t.Errorf("%s leads", name)
		}
		cancel()
	}
}

// withTrio runs a test with the servers p, q and r, which all have the key pods/kept.
func withTrio(t *testing.T, test func(c *servers)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newServers(t, "p", "q", "r")
		c.write("p", "pods/kept", "1")
		settle()
		test(c)
	})
}

// recoverApart recovers p and q, each without the network. q has the later state.
func (c *servers) recoverApart() {
	c.split("p s t", "q r")
	c.write("q", "pods/later", "1")
	c.stop("r")
	c.recover("p")
	c.recover("q")
}

// TestHalvesMeet splits a cluster in all ways, and checks which half goes on when the network is back. The other one
// stays stopped when it is restarted without the first.
func TestHalvesMeet(t *testing.T) {
	for _, test := range []struct {
		name, writers string
		split         func(c *servers)
	}{
		{"the others go on as a majority", "p", func(c *servers) {
			c.split("p", "q r")
			c.recover("p")
			c.write("q", "pods/x", "1")
		}},
		{"the others come back as a majority", "p", func(c *servers) {
			c.closeAll()
			c.recover("p")
			c.restart("q r")
		}},
		{"one comes back, with a new address", "p", func(c *servers) {
			c.closeAll()
			c.recover("p")
			cfg := c.config("q")
			cfg.Network = c.net.Host("moved")
			c.start(cfg)
		}},
		{"only a follower reaches the other half", "p", func(c *servers) {
			c.split("p", "q r")
			c.recover("p")
			settle()
			leader := "r"
			if strings.Contains(c.show("q"), "q*") {
				leader = "q"
			}
			c.net.Heal()
			c.split("p", leader)
			settle()
			c.wantWriters("p")
		}},
		{"a witness is among the others", "p", func(c *servers) {
			c.stop("r")
			cfg := c.config("r")
			cfg.Witness = true
			c.start(cfg)
			settle()
			c.split("p", "q r")
			c.recover("p")
		}},
		{"both were recovered: the later state", "q", (*servers).recoverApart},
		{"both were recovered: the half that has grown", "p s t", func(c *servers) {
			c.recoverApart()
			c.rejoin("s", "p")
			c.rejoin("t", "p")
		}},
		{"one was recovered twice", "p", func(c *servers) {
			c.recoverApart()
			c.recover("p")
		}},
		{"a half that has grown gives way as a whole", "q", func(c *servers) {
			c.recoverApart()
			c.rejoin("s", "p")
			c.rejoin("t", "p")
			c.recover("q")
		}},
		{"the recovered server has been replaced by others", "s", func(c *servers) {
			c.split("p s", "q r")
			c.recover("p")
			c.rejoin("s", "p")
			if err := c.open["s"].Remove(c.t.Context(), "p"); err != nil {
				c.t.Fatal(err)
			}
			c.stop("p")
		}},
		{"three halves", "r", func(c *servers) {
			c.split("p", "q r")
			c.write("q", "pods/later", "1")
			c.split("q", "r")
			settle()
			for name := range strings.FieldsSeq("p q r r") {
				c.recover(name)
			}
		}},
		{"a removed server is recovered", "p q", func(c *servers) {
			c.split("r", "p q")
			if err := c.open["p"].Remove(c.t.Context(), "r"); err != nil {
				c.t.Fatal(err)
			}
			c.recover("r")
			c.recover("r")
		}},
		{"a removed server is recovered, and so are the others", "p", func(c *servers) {
			c.split("r", "p q")
			if err := c.open["p"].Remove(c.t.Context(), "r"); err != nil {
				c.t.Fatal(err)
			}
			c.stop("q")
			c.recover("p")
			c.recover("r")
			c.recover("r")
		}},
		{"the old disk of a server that has rejoined is recovered", "p q", func(c *servers) {
			c.closeAll()
			old := c.config("old")
			if err := os.Rename(filepath.Join(c.dir, "q"), old.Dir); err != nil {
				c.t.Fatal(err)
			}
			_ = old.Network.Close()
			c.recover("p")
			c.rejoin("q", "p")
			c.split("old", "p q")
			c.recover("old")
			c.recover("old")
		}},
		{"a restore in place while the others run", "p", func(c *servers) {
			c.restore("p", backup(c.t, c.open["q"]))
		}},
		{"a restore of a backup from before two recoveries", "p", func(c *servers) {
			state := backup(c.t, c.open["p"])
			c.closeAll()
			c.recover("p")
			c.recover("p")
			c.rejoin("q", "p")
			c.rejoin("r", "p")
			c.split("p", "q r")
			c.restore("p", state)
		}},
		{"a restore on another box, and the others come back", "s", func(c *servers) {
			state := backup(c.t, c.open["p"])
			c.closeAll()
			c.restore("s", state)
			c.restart("p q r")
		}},
		{"a restore on another box while the others run", "p q r", func(c *servers) {
			c.restore("s", backup(c.t, c.open["p"]))
		}},
		{"a second restore on that box", "p q r", func(c *servers) {
			c.restore("s", backup(c.t, c.open["p"]))
			c.restore("s", backup(c.t, c.open["p"]))
		}},
		{"a restore of an earlier version's backup", "p", func(c *servers) {
			var state strings.Builder
			if err := fsm.AdoptState(&state, strings.NewReader(string(backup(c.t, c.open["p"]))), c.open["p"].Cluster(), 0); err != nil {
				c.t.Fatal(err)
			}
			c.restore("p", []byte(state.String()))
		}},
		{"an earlier version has recovered", "p", func(c *servers) {
			c.split("p", "q r")
			c.recover("p")
			c.stop("p")
			if err := os.Remove(filepath.Join(c.dir, "p", "branches.json")); err != nil {
				c.t.Fatal(err)
			}
			c.restart("p")
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			withTrio(t, func(c *servers) {
				test.split(c)
				time.Sleep(3 * time.Minute)
				c.net.Heal()
				settle()
				c.wantWriters(test.writers)
				for name := range strings.FieldsSeq(test.writers) {
					c.stop(name)
				}
				var rest []string
				for name := range c.open {
					rest = append(rest, name)
				}
				c.restart(strings.Join(rest, " "))
				settle()
				for _, name := range rest {
					if c.open[name].Superseded() == nil {
						c.t.Errorf("%s takes writes after a restart", name)
					}
				}
			})
		})
	}
}

// TestSupersededLeader checks that the work of a leader ends when its half gives way, and that the servers cannot change.
func TestSupersededLeader(t *testing.T) {
	withTrio(t, func(c *servers) {
		term, err := c.open["p"].Lead(c.t.Context())
		if err != nil {
			c.t.Fatal(err)
		}
		c.split("r", "p q")
		c.recover("r")
		c.net.Heal()
		<-term.Done()
		if _, ok := errors.AsType[*store.SupersededError](c.open["p"].Remove(c.t.Context(), "r")); !ok {
			c.t.Error("it can remove the server that has superseded it")
		}
		list := c.open["p"].Servers(c.t.Context())
		if list[0].Leader || !strings.Contains(list[0].Superseded, "refuses writes") || !list[2].Foreign {
			c.t.Errorf("its servers: %+v", list)
		}
	})
}

// TestChooseHalf checks that an administrator can let the superseded half go on, and only by naming the other one.
func TestChooseHalf(t *testing.T) {
	for _, running := range []bool{true, false} {
		withTrio(t, func(c *servers) {
			c.split("p", "q r")
			c.recover("p")
			c.write("q", "pods/mine", "1")
			c.net.Heal()
			settle()
			other := c.open["q"].Superseded().By
			if !running {
				c.stop("p")
			}
			for _, insteadOf := range [][]string{nil, {"ANOTHER1"}} {
				if err := c.tryRecover("q", insteadOf...); err == nil || !strings.Contains(err.Error(), "--instead-of "+other) {
					c.t.Errorf("instead of %v: %v", insteadOf, err)
				}
			}
			c.recover("q", other)
			c.restart("p")
			settle()
			c.wantWriters("q")
			c.rejoin("p", "q")
			c.rejoin("r", "q")
			settle()
			c.wantWriters("p q r")
			if _, _, err := c.open["p"].Get(c.t.Context(), "pods/mine", store.ReadOptions{}); err != nil {
				c.t.Errorf("the chosen half's data: %v", err)
			}
		})
	}
}

// TestSecondRecovery recovers p, and then tries the same with q, whose errors must not advise it.
func TestSecondRecovery(t *testing.T) {
	withTrio(t, func(c *servers) {
		c.closeAll()
		c.recover("p")
		const rejoin = "`skiff rejoin server --server https://p --token TOKEN`"
		if err := c.tryRecover("q"); err == nil || !strings.Contains(err.Error(), rejoin) {
			c.t.Errorf("the second recovery: %v", err)
		}
		var log lockedBuffer
		cfg := c.config("q")
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		_, err := c.start(cfg).Txn(c.t.Context(), store.Op{Key: "pods/x", Value: []byte("1"), Expect: store.AnyRevision})
		synctest.Wait() // writes stop before that is logged
		for _, text := range []string{log.String(), err.Error()} {
			if !strings.Contains(text, rejoin) || strings.Contains(text, "--recover`") {
				c.t.Errorf("q says: %s", text)
			}
		}
		c.wantWriters("p")
	})
}

// failingNetwork is a network on which connections to p fail after they were accepted.
type failingNetwork struct{ rpc.Network }

func (n failingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == "p" {
		return nil, &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}
	}
	return n.Network.Dial(ctx, address)
}

// TestRecoverNeedsSilence checks that an answer that is not understood prevents a recovery, until it is overruled.
func TestRecoverNeedsSilence(t *testing.T) {
	answer := func(body string, err error) rpc.Handler {
		return func(context.Context, byte, []byte) ([]byte, error) { return []byte(body), err }
	}
	hang := func(ctx context.Context, _ byte, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, io.EOF }
	for name, test := range map[string]struct {
		handler rpc.Handler
		want    string
	}{
		"a failed handshake":                {nil, "bad certificate"},
		"no response":                       {hang, "cannot tell whether server p is lost"},
		"an error":                          {answer("", errors.New("unknown request 3")), "unknown request 3"},
		"garbage":                           {answer("garbage", nil), "cannot tell whether server p is lost"},
		"an earlier version that recovered": {answer("", rpc.ErrClusterMismatch), "skiff rejoin server --server https://p"},
	} {
		t.Run(name, func(t *testing.T) {
			withTrio(t, func(c *servers) {
				c.closeAll()
				p := rpc.New(c.net.Host("p"), "other", nil, test.handler, slog.New(slog.DiscardHandler))
				p.Start()
				defer p.Close()
				recover := func(insteadOf ...string) error {
					cfg := c.config("q")
					if test.handler == nil {
						cfg.Network = failingNetwork{cfg.Network}
					}
					_, err := cluster.Recover(c.t.Context(), cfg.Dir, cfg.Network, cfg.Logger, insteadOf...)
					return err
				}
				if err := recover(); err == nil || !strings.Contains(err.Error(), test.want) {
					c.t.Errorf("got %v, want %s", err, test.want)
				}
				if _, err := os.Stat(cluster.SeedFile(filepath.Join(c.dir, "q"))); err == nil {
					c.t.Error("it has recovered")
				}
				if err := recover("p"); err != nil {
					c.t.Errorf("overruled: %v", err)
				}
			})
		})
	}
}

// TestLostHalfStopsNobody checks that neither what a server has heard of a half, nor a half without a majority, stops one
// that works.
func TestLostHalfStopsNobody(t *testing.T) {
	withTrio(t, func(c *servers) {
		state := backup(c.t, c.open["p"])
		c.closeAll()
		c.recover("p")
		c.recover("p")
		c.rejoin("r", "p")
		c.restart("q")
		settle()
		c.closeAll()
		c.restore("s", state)
		c.restart("q r")
		settle()
		c.write("s", "pods/x", "1")
	})
}

// TestNoLedgerWithoutRecovery checks that a cluster that was never split keeps no record of branches.
func TestNoLedgerWithoutRecovery(t *testing.T) {
	withTrio(t, func(c *servers) {
		backup(c.t, c.open["p"])
		c.rejoin("r", "p")
		c.restart("p q r")
		settle()
		if found, _ := filepath.Glob(filepath.Join(c.dir, "*", "branches.json")); len(found) > 0 {
			c.t.Errorf("found %v", found)
		}
	})
}

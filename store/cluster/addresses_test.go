package cluster_test

import (
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"skiff/store"
)

// TestServersCountOnce leaves two of five servers, one of which also answers at the address of a third.
func TestServersCountOnce(t *testing.T) {
	for name, check := range map[string]func(*servers){
		"read": func(c *servers) { c.wantRead("a", store.ErrUnavailable) },
		"write": func(c *servers) {
			if _, err := c.open["a"].Txn(c.t.Context(), store.Op{Key: "pods/x", Value: []byte("2"), Expect: store.AnyRevision}); err == nil {
				c.t.Error("two of five servers have committed a write")
			}
		},
		"election": func(c *servers) {
			c.stop("a")
			a := c.start(c.config("a"))
			time.Sleep(time.Minute)
			for _, server := range a.Servers(c.t.Context()) {
				if server.Leader {
					c.t.Errorf("two of five servers have elected %s", server.ID)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newServers(t, "a", "b", "c", "d", "e")
				c.stop("c")
				c.net.Reassign("c", "b")
				c.write("a", "pods/x", "1")
				time.Sleep(10 * time.Second)
				c.stop("d")
				c.stop("e")
				check(c)
			})
		})
	}
}

// TestReassignedAddresses starts servers at each other's addresses, as after a power cut in which the DHCP server has lost
// its leases.
func TestReassignedAddresses(t *testing.T) {
	for name, addresses := range map[string][]string{
		"followers swap":           {"a", "c", "b"},
		"leader and follower swap": {"b", "a", "c"},
		"followers shift":          {"a", "c", "d"},
		"a follower stays off":     {"a", "c"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newServers(t, "a", "b", "c")
				c.write("a", "pods/x", "1")
				c.closeAll()
				c.names = c.names[:len(addresses)]
				for i, name := range c.names {
					time.Sleep(rand.N(3 * time.Second))
					cfg := c.config(addresses[i])
					cfg.NodeID, cfg.Dir = name, filepath.Join(c.dir, name)
					c.start(cfg)
				}
				time.Sleep(time.Minute)
				for i, name := range c.names {
					c.write(name, "pods/x", name)
					c.wantRead(name, nil)
					if server := c.open["a"].Servers(t.Context())[i]; server.Address != addresses[i] || !server.Reachable || !server.Voter {
						t.Errorf("the server at %s is listed as %+v", addresses[i], server)
					}
				}
			})
		})
	}
}

// TestUncommittedAddress has a leader record its new address in its own log, which the others never get.
func TestUncommittedAddress(t *testing.T) {
	withTrio(t, func(c *servers) {
		c.net.Cut([]string{"p"}, []string{"q", "r"})
		if err := c.open["p"].Add(c.t.Context(), "p", "new", false); err == nil {
			c.t.Fatal("a leader that is cut off has changed its address")
		}
		c.stop("p")
		cfg := c.config("new")
		cfg.NodeID, cfg.Dir = "p", filepath.Join(c.dir, "p")
		c.start(cfg)
		time.Sleep(time.Minute)
		c.write("p", "pods/x", "1")
	})
}

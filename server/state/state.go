// Package state opens what a server needs before it can serve: its port, its data directory, its identities, the store
// and the container runtime. It refuses a data directory that does not fit the configuration. On the way, a server joins
// its cluster, or recovers it.
package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/internal/upgrade"
	"skiff/server/cluster/join"
	"skiff/server/cluster/peertls"
	"skiff/server/config"
	"skiff/server/encryption"
	"skiff/server/encryption/kek"
)

// State is what a server is built on.
type State struct {
	// Listener is the HTTPS port.
	Listener  net.Listener
	Dir       *datadir.Dir
	Addresses *Addresses
	// AddsFamily means that the configuration has an IP family that the data directory does not have yet.
	AddsFamily bool

	PKI   *pki.PKI
	Store Datastore
	// Keys encrypt values in the store; nil on a witness.
	Keys *encryption.Keys
	// Token is the join token for agents; nil on a witness.
	Token *join.ServerJoinToken
	// Network connects the store to other servers.
	Network *peertls.Network
	// Runtime waits until the container runtime has started, which takes longest on the first
	// start; nil without an agent.
	Runtime func() (*node.Runtime, error)

	cfg *config.Config
	// hostLock keeps other nodes off the box; nil without an agent.
	hostLock io.Closer
}

// startup has the steps of Open, which complete the configuration.
type startup struct{ *config.Config }

// Open opens the state, after it has joined or recovered a cluster if cfg says so. It completes cfg with the node's name
// and the cluster's settings. It calls step with the duration of each slow step, and serveUpgrade for each connection on
// which the leader asks for an upgrade.
func Open(ctx context.Context, cfg *config.Config, step func(what string, took time.Duration), serveUpgrade func(net.Conn)) (*State, error) {
	s, c := &State{cfg: cfg}, startup{cfg}
	s.Network = peertls.New(func() string { return s.Addresses.HostPort() })
	s.Network.HandleProtocol(upgrade.Protocol, serveUpgrade)
	err := c.lock(ctx, s)
	if err == nil {
		err = c.open(ctx, s, step)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// lock takes what only one process can have: the port, the data directory and the box.
func (c startup) lock(ctx context.Context, s *State) (err error) {
	if err := c.checkBox(); err != nil {
		return err
	}
	if s.Listener, err = c.listen(ctx); err != nil {
		return err
	}
	if s.Dir, err = c.openDataDir(); err != nil {
		return err
	}
	if c.DisableAgent {
		node.StopLeftoverIngress(c.DataDir)
		return nil
	}
	lock, err := node.LockHost(c.NodeIPs)
	if err == nil {
		s.hostLock = lock
	}
	return err
}

func (c startup) open(ctx context.Context, s *State, step func(string, time.Duration)) error {
	joined, err := c.joinServers(ctx, s.Dir)
	if err != nil {
		return err
	}
	if c.Witness && joined.Store == "" {
		return fmt.Errorf("witness: a witness joins an existing cluster: set --server and --token, and use a --data-dir without a cluster")
	}
	if c.Server != "" || joined.Store != "" {
		if err := c.checkNetworks(); err != nil {
			return err
		}
	}
	if s.Addresses, err = c.findAddresses(); err != nil { // depends on the cluster's families
		return err
	}
	if err := c.Encryption.KeepProtection(c.DataDir); err != nil {
		return err
	}
	if c.Recover {
		if err := c.recoverCluster(ctx, s.Dir); err != nil {
			return err
		}
	}
	if !c.DisableAgent {
		if err := node.ClaimPodCIDRs(c.DataDir, c.ClusterCIDRs); err != nil {
			return err
		}
	}
	return c.openParts(ctx, s, joined, step)
}

// listen opens the HTTPS port. This comes first, so that a second server on the machine does not
// touch the first one's state.
func (c startup) listen(ctx context.Context) (net.Listener, error) {
	at := net.JoinHostPort(c.BindAddress.String(), strconv.Itoa(c.HTTPSPort))
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at)
	if errors.Is(err, syscall.EADDRINUSE) {
		if owner, _ := datadir.OwnerOf(c.DataDir); owner != nil {
			return nil, fmt.Errorf("data-dir: %w", &datadir.InUseError{Dir: c.DataDir, Owner: owner})
		}
	}
	if err != nil {
		return nil, fmt.Errorf("https-port: cannot listen on %s, stop the process that uses the port (ss -tlnp), or choose another port: %w", at, err)
	}
	return l, nil
}

// openParts opens the independent parts concurrently, because each of them waits for the disk.
// joined describes the cluster if this server has joined one.
func (c startup) openParts(ctx context.Context, s *State, joined join.ServerJoinResponse, step func(string, time.Duration)) error {
	if !c.DisableAgent {
		s.Runtime = node.StartRuntime(c.NodeConfig(nil), func(took time.Duration) { step("container runtime", took) })
	}
	var g errgroup.Group
	timed := func(what string, f func() error) {
		g.Go(func() error {
			begin := time.Now()
			if err := f(); err != nil {
				return err
			}
			step(what, time.Since(begin))
			return nil
		})
	}
	timed("identities", func() (err error) {
		if s.PKI, err = pki.Open(pki.Config{Dir: datadir.PKI(c.DataDir)}); err != nil {
			return err
		}
		if err := s.Network.SetIdentity(s.PKI, c.NodeName); err != nil {
			return err
		}
		if !c.Witness { // agents do not join through a witness
			s.Token, err = join.OpenServerJoinToken(c.AgentToken(), s.PKI.Server, c.NodeName)
		}
		return err
	})
	timed("store", func() (err error) {
		s.Store, err = c.openDatastore(ctx, s.Network, s.Addresses, joined)
		return err
	})
	var key *kek.Key
	if !c.Witness {
		g.Go(func() (err error) {
			key, err = c.Encryption.KEK(c.DataDir).Open(ctx)
			return err
		})
	}
	err := g.Wait()
	if err == nil {
		err = c.mark(s.Dir, s)
	}
	if err == nil && !c.Witness {
		s.Keys, err = c.openKeys(ctx, s.Store, key)
	}
	return err
}

// Close closes everything in the reverse order of use.
func (s *State) Close() {
	var errs []error
	if s.Runtime != nil {
		if rt, err := s.Runtime(); err == nil { // the error was reported where the runtime is used
			errs = append(errs, rt.Close())
		}
	}
	if s.Store != nil {
		errs = append(errs, s.Store.Close())
	}
	if err := errors.Join(errs...); err != nil {
		slog.Error("shutdown failed", "err", err)
	}
	// The end of the process releases these as well, so errors do not matter.
	if s.hostLock != nil {
		_ = s.hostLock.Close()
	}
	if s.Dir != nil {
		_ = s.Dir.Close()
	}
	if s.Listener != nil {
		_ = s.Listener.Close()
	}
}

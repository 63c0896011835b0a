package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/host/userlimit"
	"skiff/internal/host/wallclock"
	"skiff/internal/pki"
	"skiff/internal/upgrade"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/peertls"
	"skiff/server/encryption"
	"skiff/server/encryption/kek"
)

// Server runs a cluster's control plane and this machine's node.
type Server struct {
	cfg      Config
	observer Observer
}

// New returns a server that is not running yet. cfg must have been validated.
func New(cfg Config, observer Observer) *Server { return &Server{cfg, observer} }

// Run runs the server until ctx ends or a component fails. It returns after everything that it
// started has stopped, except for containers, which continue to run.
//
//	state: disk ─┬─ identities ─┬─ API server ─┬─ controllers, scheduler
//	             ├─ store ──────┘              ├─ node: proxy, DNS
//	             └─ runtime ───────────────────┴─ node: agent
//
// Components stop in the reverse order, so that each can still use those below it.
func (s *Server) Run(ctx context.Context) error {
	defer wallclock.Start()()
	return s.cfg.adviseOnDisk(run(ctx, s.cfg, s.observer))
}

func run(ctx context.Context, cfg Config, observer Observer) error {
	userlimit.EnsureOrWarn() // before the first socket
	if err := cfg.checkBox(); err != nil {
		return err
	}
	listener, err := listen(ctx, cfg)
	if err != nil {
		return err
	}
	defer listener.Close()
	dir, err := cfg.openDataDir()
	if err != nil {
		return err
	}
	defer dir.Close()
	if !cfg.DisableAgent {
		host, err := node.LockHost(cfg.NodeIPs)
		if err != nil {
			return err
		}
		defer host.Close()
	} else {
		node.StopLeftoverIngress(cfg.DataDir)
	}
	joined, err := cfg.joinServers(ctx, dir)
	if err != nil {
		return err
	}
	if cfg.Witness && joined.Store == "" {
		return fmt.Errorf("witness: a witness joins an existing cluster: set --server and --token, and use a --data-dir without a cluster")
	}
	if cfg.Server != "" || joined.Store != "" {
		if err := cfg.checkNetworks(); err != nil {
			return err
		}
	}
	addrs, err := cfg.findAddresses() // depends on the cluster's families
	if err != nil {
		return err
	}
	if err := cfg.Encryption.KeepProtection(cfg.DataDir); err != nil {
		return err
	}
	if cfg.Recover {
		if err := cfg.recoverCluster(ctx, dir); err != nil {
			return err
		}
	}
	if !cfg.DisableAgent {
		if err := node.ClaimPodCIDRs(cfg.DataDir, cfg.ClusterCIDRs); err != nil {
			return err
		}
	}
	base, err := openState(ctx, cfg, dir, addrs, joined, observer)
	if err != nil {
		return err
	}
	defer base.close()
	observer = base.upgrader
	if cfg.Witness {
		return runWitness(ctx, cfg, addrs, base, listener, observer)
	}
	cp, err := newControlPlane(cfg, addrs, base)
	if err != nil {
		return err
	}
	return cp.run(ctx, listener, observer)
}

// listen opens the HTTPS port. This comes first, so that a second server on the machine does not
// touch the first one's state.
func listen(ctx context.Context, cfg Config) (net.Listener, error) {
	at := net.JoinHostPort(cfg.BindAddress.String(), strconv.Itoa(cfg.HTTPSPort))
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at)
	if errors.Is(err, syscall.EADDRINUSE) {
		if owner, _ := datadir.OwnerOf(cfg.DataDir); owner != nil {
			return nil, fmt.Errorf("data-dir: %w", &datadir.InUseError{Dir: cfg.DataDir, Owner: owner})
		}
	}
	if err != nil {
		return nil, fmt.Errorf("https-port: cannot listen on %s, stop the process that uses the port (ss -tlnp), or choose another port: %w", at, err)
	}
	return l, nil
}

// state holds what the control plane is built on.
type state struct {
	dir *datadir.Dir
	// addsFamily means that the configuration has an IP family that the data directory does not have yet.
	addsFamily bool

	pki   *pki.PKI
	store datastore
	// keys encrypt values in the store; nil on a witness.
	keys *encryption.Keys
	// token is the join token for agents; nil on a witness.
	token *join.ServerJoinToken
	// network connects the store to other servers.
	network  *peertls.Network
	upgrader *upgrader
	// runtime waits until the container runtime has started, which takes longest on the first
	// start; nil without an agent.
	runtime func() (*node.Runtime, error)
}

// openState opens the independent parts concurrently, because each of them waits for the disk.
// joined describes the cluster if this server has joined one.
func openState(ctx context.Context, cfg Config, dir *datadir.Dir, addrs *addresses, joined join.ServerJoinResponse, observer Observer) (*state, error) {
	s := &state{dir: dir, network: peertls.New(func() string { return addrs.hostPort() })}
	s.upgrader = &upgrader{Observer: observer, member: cfg.Upgrader}
	s.network.HandleProtocol(upgrade.Protocol, func(conn net.Conn) { s.upgrader.serve(ctx, conn) })
	if !cfg.DisableAgent {
		s.runtime = node.StartRuntime(cfg.nodeConfig(nil), func(took time.Duration) { observer.Step("container runtime", took) })
	}
	var g errgroup.Group
	timed := func(what string, f func() error) {
		g.Go(func() error {
			begin := time.Now()
			if err := f(); err != nil {
				return err
			}
			observer.Step(what, time.Since(begin))
			return nil
		})
	}
	timed("identities", func() (err error) {
		if s.pki, err = pki.Open(pki.Config{Dir: datadir.PKI(cfg.DataDir)}); err != nil {
			return err
		}
		if err := s.network.SetIdentity(s.pki, cfg.NodeName); err != nil {
			return err
		}
		if !cfg.Witness { // agents do not join through a witness
			s.token, err = join.OpenServerJoinToken(cfg.tokenFile(), s.pki.Server, cfg.NodeName)
		}
		return err
	})
	timed("store", func() (err error) {
		s.store, err = cfg.openDatastore(ctx, s.network, addrs, joined)
		return err
	})
	var key *kek.Key
	if !cfg.Witness {
		g.Go(func() (err error) {
			key, err = cfg.Encryption.KEK(cfg.DataDir).Open(ctx)
			return err
		})
	}
	err := g.Wait()
	if err == nil {
		err = cfg.mark(dir, s)
	}
	if err == nil && !cfg.Witness {
		s.keys, err = cfg.openKeys(ctx, s.store, key)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// close closes everything in the reverse order of use.
func (s *state) close() {
	var errs []error
	if s.runtime != nil {
		if rt, err := s.runtime(); err == nil { // the error was reported where the runtime is used
			errs = append(errs, rt.Close())
		}
	}
	if s.store != nil {
		errs = append(errs, s.store.Close())
	}
	if err := errors.Join(errs...); err != nil {
		slog.Error("shutdown failed", "err", err)
	}
}

// tlsConfig returns the configuration for the HTTPS port. network handles connections from other
// servers; all others get cert.
func tlsConfig(cert *pki.Certificate, network *peertls.Network) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		ClientAuth:         tls.RequestClientCert,
		GetCertificate:     cert.GetCertificate,
		GetConfigForClient: network.ConfigFor,
		NextProtos:         []string{"h2", "http/1.1"},
	}
}

// openKeys opens the keys that encrypt values in the store.
func (c *Config) openKeys(ctx context.Context, s datastore, key *kek.Key) (*encryption.Keys, error) {
	return encryption.Open(ctx, encryption.Config{
		Store: s, Server: c.NodeName, KEK: c.Encryption.KEK(c.DataDir),
		Resources: c.Encryption.Resources,
		Identity:  func() (string, error) { return pki.Secret(datadir.PKI(c.DataDir), "encryption") },
		Members:   func(ctx context.Context) []string { return keyHolders(s.Servers(ctx)) },
		Log:       slog.Default(),
	}, key)
}

// keyHolders returns the names of the servers that need the encryption keys. A witness does not,
// because it does not serve the API.
func keyHolders(servers []membership.Member) (names []string) {
	for _, s := range servers {
		if !s.Witness {
			names = append(names, s.ID)
		}
	}
	return names
}

package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"skiff/agent/node"
	"skiff/internal/host/userlimit"
	"skiff/internal/host/vitals"
	"skiff/internal/host/wallclock"
	"skiff/server/cluster/upgrader"
	"skiff/server/config"
	"skiff/server/state"
)

// Config configures a server.
type Config = config.Config

// Observer receives the progress of a server's start.
type Observer = node.Observer[Summary]

// Summary describes a server that is ready.
type Summary struct {
	// Witness is set if the server only votes. Then, only URL and Healthy are set as well.
	Witness bool
	// Node is the node's name, "" without an agent.
	Node string
	// URL is the URL of the API.
	URL string
	// Dashboard is the URL of the dashboard, "" if it is disabled.
	Dashboard string
	// Kubeconfig is the path of the administrator's kubeconfig, "" if none was written.
	Kubeconfig string
	// Token is the join token for agents, and TokenFile the file that stores it.
	Token, TokenFile string
	// Healthy returns an error if the process is unhealthy.
	Healthy func() error
}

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
	return adviseOnDisk(run(ctx, s.cfg, s.observer), s.cfg.DataDir)
}

func run(ctx context.Context, cfg Config, observer Observer) error {
	userlimit.EnsureOrWarn() // before the first socket
	cfg.Vitals = cmp.Or(cfg.Vitals, &vitals.Monitor{DataDir: cfg.DataDir})
	upgrades := &upgrader.Local{Member: cfg.Upgrader}
	s, err := state.Open(ctx, &cfg, observer.Step, func(conn net.Conn) { upgrades.Serve(ctx, conn) })
	if err != nil {
		return err
	}
	defer s.Close()
	observer = upgradeObserver{observer, upgrades}
	if cfg.Witness {
		return witness{&cfg, s, observer}.components().Run(ctx, observer.Stopping)
	}
	defer cfg.Node.Traces.Close()
	cfg.Vitals.Checks = append(cfg.Vitals.Checks, cfg.Node.Traces.Problems)
	cp, err := newControlPlane(&cfg, s, upgrades, observer)
	if err != nil {
		return err
	}
	return cp.components().Run(ctx, observer.Stopping)
}

// upgradeObserver tells an upgrade when the start has succeeded.
type upgradeObserver struct {
	Observer
	upgrades *upgrader.Local
}

// Ready implements Observer.
func (o upgradeObserver) Ready(s Summary) {
	o.upgrades.Ready(s.Healthy)
	o.Observer.Ready(s)
}

// adviseOnDisk adds advice to an error that a full disk has caused. Everything acknowledged is on
// the disk, so that a restart can continue. The error rarely says which file system it is.
func adviseOnDisk(err error, dataDir string) error {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return fmt.Errorf("%w: no data is lost, free disk space (`df -h %s /run`) and restart", err, dataDir)
}

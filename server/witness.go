package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"skiff/internal/host/memory"
	"skiff/internal/pki"
	"skiff/server/cluster/carotation"
	"skiff/server/encryption"
	"skiff/store/cluster"
)

// runWitness runs a server that only votes and stores the cluster's log and state, until ctx ends.
// It has no API, controllers or node. With it, a cluster of two other servers survives the loss of
// one.
func runWitness(ctx context.Context, cfg Config, addrs *addresses, s *state, listener net.Listener, observer Observer) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		err := s.network.Serve(listener)
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("serve other servers: %w", err)
	})
	group.Go(func() error { return s.pki.Run(ctx) })
	group.Go(func() error { return witnessAuthorities(cfg, s).Run(ctx) })
	group.Go(func() error {
		encryption.RunPurger(ctx, s.store, func(err error) { slog.Warn("cannot purge old values, retrying later", "err", err) })
		return nil
	})
	group.Go(func() error {
		return addrs.Run(ctx, func([]netip.Addr) error { s.store.AddressChanged(); return nil })
	})
	group.Go(func() error {
		begin := time.Now()
		if _, err := s.store.CatchUp(ctx); err != nil {
			slog.Warn("cannot reach the other servers yet, retrying", "err", err)
		}
		if ctx.Err() != nil {
			return nil
		}
		observer.Step("state of the cluster", time.Since(begin))
		observer.Ready(Summary{Witness: true, URL: addrs.url(), Healthy: func() error { return answers(s.store) }})
		memory.ReleaseAfterStart()
		raft := s.store.(*cluster.Store) // Validate allows no other for a witness
		for raft.WaitLeaderChange(ctx) == nil {
			memory.ReleaseAfterWork() // the election used code and memory that are idle otherwise
		}
		return nil
	})
	<-ctx.Done()
	observer.Stopping()
	return errors.Join(listener.Close(), group.Wait())
}

// witnessAuthorities returns the manager that follows CA rotations. A witness only needs the CA for
// connections between servers.
func witnessAuthorities(cfg Config, s *state) *carotation.Manager {
	return carotation.New(carotation.Config{
		Store: s.store, PKI: s.pki, Server: cfg.NodeName, Names: func() pki.Names { return pki.Names{} },
		Members: membersOf(s.store), Nodes: func() map[string]string { return nil },
		Changed: func(phase carotation.Phase) {
			if phase == carotation.Retired || phase == carotation.Locking {
				s.network.CloseUntrusted()
			}
		},
		Logger: slog.Default(),
	})
}

package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"skiff/internal/host/memory"
	"skiff/internal/pki"
	"skiff/server/cluster/carotation"
	"skiff/server/component"
	"skiff/server/encryption"
	"skiff/server/problems"
	"skiff/server/state"
	"skiff/store/cluster"
)

// witness is a server that only votes, and stores the cluster's log and state. It has no API, controllers or node. With it,
// a cluster of two other servers survives the loss of one.
type witness struct {
	cfg      *Config
	state    *state.State
	observer Observer
}

// components is the list of everything that runs in a witness.
func (w witness) components() component.List {
	s := w.state
	return component.List{
		{Name: "peers", Run: w.serve},
		{Name: "certificate-renewal", Run: s.PKI.Run},
		{Name: "ca-rotation", Run: w.rotation().Run},
		{Name: "purge", Run: component.Loop(func(ctx context.Context) {
			encryption.RunPurger(ctx, s.Store, func(err error) { slog.Warn("cannot purge old values, retrying later", "err", err) })
		})},
		{Name: "addresses", Run: func(ctx context.Context) error {
			return s.Addresses.Run(ctx, func([]netip.Addr) error { s.Store.AddressChanged(); return nil })
		}},
		{Name: "vitals", Run: component.Loop(func(ctx context.Context) {
			w.cfg.Vitals.Run(ctx, problems.Boxes{Store: s.Store}.Publisher(w.cfg.NodeName))
		})},
		{Name: "ready", Run: component.Loop(w.awaitReady)},
	}
}

func (w witness) serve(ctx context.Context) error {
	context.AfterFunc(ctx, func() { _ = w.state.Listener.Close() }) // Serve returns the error
	return fmt.Errorf("serve other servers: %w", w.state.Network.Serve(w.state.Listener))
}

func (w witness) awaitReady(ctx context.Context) {
	begin := time.Now()
	if _, err := w.state.Store.CatchUp(ctx); err != nil {
		slog.Warn("cannot reach the other servers yet, retrying", "err", err)
	}
	if ctx.Err() != nil {
		return
	}
	w.observer.Step("state of the cluster", time.Since(begin))
	w.observer.Ready(Summary{Witness: true, URL: w.state.Addresses.URL(), Healthy: w.state.Healthy})
	memory.ReleaseAfterStart()
	raft := w.state.Store.(*cluster.Store) // Validate allows no other for a witness
	for raft.WaitLeaderChange(ctx) == nil {
		memory.ReleaseAfterWork() // the election used code and memory that are idle otherwise
	}
}

// rotation returns the manager that follows CA rotations. A witness only needs the CA for
// connections between servers.
func (w witness) rotation() *carotation.Manager {
	s := w.state
	return carotation.New(carotation.Config{
		Store: s.Store, PKI: s.PKI, Server: w.cfg.NodeName, Names: func() pki.Names { return pki.Names{} },
		Members: s.Members, Nodes: func() map[string]string { return nil },
		Changed: func(phase carotation.Phase) {
			if phase == carotation.Retired || phase == carotation.Locking {
				s.Network.CloseUntrusted()
			}
		},
		Logger: slog.Default(),
	})
}

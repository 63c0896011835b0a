// Package upgrader connects the controller that upgrades a cluster to its members: this server, the other servers, and
// the agents. See docs/internals/adr/0048-the-old-version-tries-the-new-one.md.
package upgrader

import (
	"context"
	"io"
	"net"
	"sync/atomic"

	"skiff/internal/release"
	"skiff/internal/upgrade"
	"skiff/server/cluster/tunnel"
	upgradecontroller "skiff/server/controllers/upgrade"
	"skiff/server/state"
)

// Local answers the leader's requests to upgrade this server.
type Local struct {
	// Member is nil if this process cannot be upgraded.
	Member *upgrade.Member
	// healthy is nil until the server is ready.
	healthy atomic.Pointer[func() error]
}

// Ready reports that the start has succeeded. From then on, healthy says whether the server works.
func (l *Local) Ready(healthy func() error) { l.healthy.Store(&healthy) }

// Serve answers a request on a connection from a server, and closes it.
func (l *Local) Serve(ctx context.Context, conn net.Conn) {
	if l.Member == nil {
		_ = conn.Close() // the leader reports that this server does not answer
		return
	}
	l.Member.Serve(ctx, conn, func() bool {
		healthy := l.healthy.Load()
		return healthy != nil && (*healthy)() == nil
	})
}

// Cluster is how the upgrade controller reaches the members of the cluster.
type Cluster struct {
	// Self is the name of this server.
	Self       string
	Local      *Local
	State      *state.State
	Tunnels    *tunnel.Server
	SaveBackup func(context.Context) (string, error)
}

// ID implements upgradecontroller.Cluster.
func (c Cluster) ID() string { return c.State.Store.Cluster() }

// Backup implements upgradecontroller.Cluster.
func (c Cluster) Backup(ctx context.Context) (string, error) { return c.SaveBackup(ctx) }

// Servers implements upgradecontroller.Cluster.
func (c Cluster) Servers(ctx context.Context) (peers []upgradecontroller.Peer) {
	for _, s := range c.State.Store.Servers(ctx) {
		peers = append(peers, upgradecontroller.Peer{
			Name: s.ID, Server: true, Address: s.Address, Self: s.ID == c.Self,
			Voter: s.Voter && !s.External, Witness: s.Witness, Reachable: s.Reachable, Behind: s.Behind,
		})
	}
	return peers
}

// Call implements upgradecontroller.Cluster.
func (c Cluster) Call(ctx context.Context, to upgradecontroller.Peer, r upgrade.Request, archive io.Reader) (upgrade.State, error) {
	conn, err := c.dial(ctx, to)
	if err != nil {
		return upgrade.State{}, err
	}
	return upgrade.Call(ctx, conn, r, archive)
}

// Open implements upgradecontroller.Cluster.
func (c Cluster) Open(ctx context.Context, from upgradecontroller.Peer, a release.Archive) (io.ReadCloser, error) {
	conn, err := c.dial(ctx, from)
	if err != nil {
		return nil, err
	}
	return upgrade.Open(ctx, conn, a)
}

func (c Cluster) dial(ctx context.Context, to upgradecontroller.Peer) (net.Conn, error) {
	switch {
	case to.Self:
		here, there := net.Pipe()
		go c.Local.Serve(ctx, there) // until here is closed
		return here, nil
	case to.Server:
		return c.State.Network.DialProtocol(ctx, to.Address, upgrade.Protocol)
	}
	return c.Tunnels.DialUpgrader(ctx, to.Name)
}

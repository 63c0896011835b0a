package server

import (
	"context"
	"io"
	"net"
	"sync/atomic"

	"skiff/internal/release"
	"skiff/internal/upgrade"
	upgradecontroller "skiff/server/controllers/upgrade"
)

// upgrader answers the leader's requests to upgrade this server. It observes the start to know when that
// has succeeded.
type upgrader struct {
	Observer
	member *upgrade.Member
	// summary is nil until the server is ready.
	summary atomic.Pointer[Summary]
}

// Ready implements Observer.
func (u *upgrader) Ready(s Summary) {
	u.summary.Store(&s)
	u.Observer.Ready(s)
}

// serve answers a request on a connection from a server, and closes it.
func (u *upgrader) serve(ctx context.Context, conn net.Conn) {
	if u.member == nil {
		_ = conn.Close() // the leader reports that this server does not answer
		return
	}
	u.member.Serve(ctx, conn, func() bool {
		s := u.summary.Load()
		return s != nil && s.Healthy() == nil
	})
}

// upgrades returns the configuration of the controller that upgrades the cluster.
func (cp *controlPlane) upgrades() upgradecontroller.Config {
	return upgradecontroller.Config{Cluster: upgradedCluster{cp}, Archives: upgrade.Archives(cp.cfg.DataDir), ReleasesURL: release.URL}
}

// upgradedCluster implements the controller's Cluster.
type upgradedCluster struct{ cp *controlPlane }

func (c upgradedCluster) ID() string { return c.cp.state.store.Cluster() }

func (c upgradedCluster) Backup(ctx context.Context) (string, error) { return c.cp.backup().Save(ctx) }

func (c upgradedCluster) Servers(ctx context.Context) (peers []upgradecontroller.Peer) {
	for _, s := range c.cp.state.store.Servers(ctx) {
		peers = append(peers, upgradecontroller.Peer{
			Name: s.ID, Server: true, Address: s.Address, Self: s.ID == c.cp.cfg.NodeName,
			Voter: s.Voter && !s.External, Witness: s.Witness, Reachable: s.Reachable, Behind: s.Behind,
		})
	}
	return peers
}

func (c upgradedCluster) Call(ctx context.Context, to upgradecontroller.Peer, r upgrade.Request, archive io.Reader) (upgrade.State, error) {
	conn, err := c.dial(ctx, to)
	if err != nil {
		return upgrade.State{}, err
	}
	return upgrade.Call(ctx, conn, r, archive)
}

func (c upgradedCluster) Open(ctx context.Context, from upgradecontroller.Peer, a release.Archive) (io.ReadCloser, error) {
	conn, err := c.dial(ctx, from)
	if err != nil {
		return nil, err
	}
	return upgrade.Open(ctx, conn, a)
}

func (c upgradedCluster) dial(ctx context.Context, to upgradecontroller.Peer) (net.Conn, error) {
	switch {
	case to.Self:
		here, there := net.Pipe()
		go c.cp.state.upgrader.serve(ctx, there) // until here is closed
		return here, nil
	case to.Server:
		return c.cp.state.network.DialProtocol(ctx, to.Address, upgrade.Protocol)
	}
	return c.cp.tunnels.DialUpgrader(ctx, to.Name)
}

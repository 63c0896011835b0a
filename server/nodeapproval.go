package server

import (
	"context"

	"skiff/server/controllers/csrapproving"
)

// nodeApproval returns the rules for approving node certificates. A node must not get a server's
// name or address, because it could impersonate the server.
func (l leader) nodeApproval() csrapproving.Config {
	return csrapproving.Config{
		ServerNames: l.serverNames, IsServer: l.state.store.IsServer,
		ServiceCIDRs: l.cfg.ServiceCIDRs, ClusterCIDRs: l.cfg.ClusterCIDRs, NodeAt: l.tunnels.NodeAt,
	}
}

// makeKeyring creates the keyring that accepts a node's certificate only if it has the key recorded
// for the node. When the recorded key changes, connections that use the old key are closed.
func (cp *controlPlane) makeKeyring() (err error) {
	cp.nodeKeys, err = csrapproving.NewKeyring(cp.admin, func(user string) {
		cp.api.Disconnect(context.Background(), user, cp.nodeKeys.Revoked)
	})
	return err
}

package server

import (
	"context"
	"crypto/x509"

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

// revoked returns an error if a client certificate may no longer be used.
func (cp *controlPlane) revoked(ctx context.Context, c *x509.Certificate) error {
	if err := cp.refuseServerName(ctx, c); err != nil {
		return err
	}
	return cp.nodeKeys.Revoked(ctx, c)
}

func (cp *controlPlane) refuseServerName(_ context.Context, c *x509.Certificate) error {
	return csrapproving.RefuseServerName(c, cp.state.store.IsServer)
}

// disconnectReplacedAgents closes the connections of an agent when a server joins with its name, until ctx ends.
func (cp *controlPlane) disconnectReplacedAgents(ctx context.Context) error {
	for serversChanged := cp.addrs.Subscribe(); ; {
		cp.api.Disconnect(ctx, "", cp.refuseServerName)
		select {
		case <-serversChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

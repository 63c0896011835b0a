package state

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/config"
)

// joinServers makes this machine a server of the cluster of c.Server, if that is set and it has not
// joined yet. It returns the description of the cluster and copies the cluster-wide settings to c.
func (c startup) joinServers(ctx context.Context, dir *datadir.Dir) (join.ServerJoinResponse, error) {
	joined, err := membership.Load(c.DataDir)
	if err != nil || joined.Store != "" || c.Server == "" {
		return joined, err
	}
	if dir.Marker().Store != "" {
		return joined, c.checkFounded(dir.Marker())
	}
	return c.joinInto(ctx, c.DataDir, nil)
}

// joinInto joins the cluster of c.Server, and writes what this server receives to the directory dir.
func (c startup) joinInto(ctx context.Context, dir string, again *membership.Rejoin) (join.ServerJoinResponse, error) {
	if c.JoinToken.Hash == "" {
		return join.ServerJoinResponse{}, fmt.Errorf("%s: joining as a server needs a full token, run `skiff token create --role server` on another server", join.TokenKey(c.TokenFile))
	}
	return membership.Join(ctx, membership.JoinConfig{
		DataDir: dir, Server: c.Server, Token: c.JoinToken, Name: c.NodeName, Witness: c.Witness, Encryption: &c.Encryption, Rejoin: again,
		Accept: func(m join.ServerJoinResponse) error {
			if err := errors.Join(c.checkJoinedDatastore(m), c.MergeClusterSettings(m, true)); err != nil {
				return err
			}
			return c.checkNetworks()
		},
	})
}

// checkFounded lets the server that founded a cluster start with the flags of one that joins it,
// because users share one configuration file among all servers.
func (c startup) checkFounded(m datadir.Marker) error {
	if c.JoinToken.Hash == "" {
		slog.Warn("ignoring --server, which only matters on the first start: this server already has a cluster", "server", c.Server, "data-dir", c.DataDir)
	}
	if c.JoinToken.Hash == "" || c.JoinToken.Hash == m.Authority || pki.IsCluster(datadir.PKI(c.DataDir), c.JoinToken.Hash) {
		return nil
	}
	return fmt.Errorf("server: %s belongs to a different cluster than the token: to move this box there with its volumes, run `%s --force`", c.DataDir, datadir.RejoinCommand(datadir.Server))
}

// Rejoin joins the cluster of cfg.Server as the server cfg.NodeName, although the data directory has the
// state of a server or an agent. It leaves that alone, and writes the new state to staged, the directory
// of a datadir.Replacement. It returns the hash of the cluster's CA. cfg must have been validated.
func Rejoin(ctx context.Context, cfg config.Config, staged string, was datadir.Role, again membership.Rejoin) (authority string, err error) {
	c := startup{&cfg}
	if err := c.checkBox(); err != nil {
		return "", err
	}
	if was == datadir.Agent {
		at := netip.AddrPortFrom(c.BindAddress, uint16(c.HTTPSPort)).String()
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at)
		if err != nil {
			return "", fmt.Errorf("https-port: cannot listen on %s, stop the process that uses the port (ss -tlnp), or choose another port: %w", at, err)
		}
		_ = l.Close() // nothing was accepted
	}
	if _, err := os.Stat(c.Encryption.KEK(c.DataDir).Path); err == nil {
		if err := c.Encryption.KeepProtection(c.DataDir); err != nil {
			c.Encryption.KeyProtection = "" // the file is damaged, so the cluster decides
		}
	}
	if _, err := c.joinInto(ctx, staged, &again); err != nil {
		return "", err
	}
	// A directory with CAs and without a store counts as damaged.
	if err := os.Mkdir(datadir.Store(staged), 0o700); err != nil {
		return "", err
	}
	return pki.ReadHash(datadir.PKI(staged))
}

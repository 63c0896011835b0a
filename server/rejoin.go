package server

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/cluster/membership"
)

// Rejoin joins the cluster of c.Server as the server c.NodeName, although the data directory has the
// state of a server or an agent. It leaves that alone, and writes the new state to staged, the directory
// of a datadir.Replacement. It returns the hash of the cluster's CA. c must have been validated.
func (c Config) Rejoin(ctx context.Context, staged string, was datadir.Role, again membership.Rejoin) (authority string, err error) {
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

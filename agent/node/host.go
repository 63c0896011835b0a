package node

import (
	"errors"
	"io"
	"net/netip"

	"skiff/internal/host/hostnet"
	"skiff/proxy"
)

// LockHost ensures that only one node runs in this network namespace, until the returned Closer is
// closed. It returns an error if the box does not have the given addresses. It also removes proxy
// rules of an earlier process that would block connections to the servers.
func LockHost(named []netip.Addr) (io.Closer, error) {
	if err := hostnet.CheckOwn("node-ip", named...); err != nil {
		return nil, err
	}
	host, err := hostnet.LockNetwork()
	if err != nil {
		return nil, err
	}
	if err := proxy.AcceptDirectConnections(); err != nil {
		return nil, errors.Join(err, host.Close())
	}
	return host, nil
}

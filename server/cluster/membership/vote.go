package membership

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"skiff/internal/files/datadir"
	"skiff/internal/host/hostnet"
	"skiff/server/cluster/peertls"
	"skiff/store/cluster"
)

// vote runs the store of this stopped server until stop is called, so that the others have the
// majority that they need to remove it.
func (l *Leaver) vote() (stop func() error, err error) {
	address, err := l.reachableAddress()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", l.port().String())
	if err != nil {
		return nil, fmt.Errorf("listen for the other servers: %w", err)
	}
	network := peertls.New(func() string { return address })
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = network.Serve(listener) // until the listener is closed
	}()
	end := func() error {
		err := listener.Close()
		<-served
		return err
	}
	if err := network.SetIdentity(l.pki, l.marker.Node); err != nil {
		return nil, errors.Join(err, end())
	}
	store, err := cluster.Open(cluster.Config{
		Dir: datadir.Store(l.dir), NodeID: l.marker.Node, Network: network, Witness: l.marker.Witness, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, errors.Join(err, end())
	}
	return func() error { return errors.Join(store.Close(), end()) }, nil
}

// reachableAddress returns the address at which others reach this server: the one that they know,
// unless the box has another one now.
func (l *Leaver) reachableAddress() (string, error) {
	known, err := netip.ParseAddrPort(l.self.Address)
	if err != nil {
		return "", fmt.Errorf("this server's address: %w", err)
	}
	if hostnet.CheckOwn("", known.Addr()) == nil {
		return l.self.Address, nil
	}
	now, err := hostnet.Selector{Ranges: slices.Concat(l.marker.ClusterCIDRs, l.marker.ServiceCIDRs)}.Find()
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(now[0].String(), strconv.Itoa(int(known.Port()))), nil
}

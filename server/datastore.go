package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/files/datadir"
	"skiff/server/backup"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/peertls"
	"skiff/server/encryption"
	"skiff/store/cluster"
	"skiff/store/etcd"
)

// datastore keeps the cluster's state, and knows its servers and their leader. It is a cluster.Store
// or an etcd.Store, whose methods have the details.
type datastore interface {
	encryption.Purger
	backup.Store
	membership.Store
	prometheus.Collector

	Lead(ctx context.Context) (context.Context, error)
	CatchUp(ctx context.Context) (leads bool, err error)
	IsServer(name string) bool
	Reachable() []string
	AddressChanged()
	Close() error
}

// usesEtcd reports whether the state is in an external etcd.
func (c *Config) usesEtcd() bool { return len(c.Datastore.Endpoints) > 0 }

func (c *Config) validateDatastore() []error {
	errs := c.Datastore.Validate()
	if c.usesEtcd() && c.Witness {
		errs = append(errs, errors.New("witness: servers with --datastore-endpoint do not vote, so they need no witness"))
	}
	if c.usesEtcd() && c.Recover {
		errs = append(errs, errors.New("recover: a server with --datastore-endpoint works without the others, recover etcd instead"))
	}
	return errs
}

// checkDatastore rejects a data directory that was used with the other kind of store. The server
// would otherwise create a new, empty cluster.
func (c *Config) checkDatastore(m datadir.Marker) error {
	const move = "to move the cluster, make a backup, and run `skiff backup restore --no-start` with it"
	switch had := etcd.Owns(datadir.Store(c.DataDir)); {
	case had && !c.usesEtcd():
		return fmt.Errorf("datastore-endpoint: must be set, because the cluster of %s is in etcd; %s", c.DataDir, move)
	case !had && c.usesEtcd() && m.Store != "":
		return fmt.Errorf("datastore-endpoint: the cluster of %s is in the embedded store; %s", c.DataDir, move)
	}
	return nil
}

// checkJoinedDatastore returns an error unless this server uses the same kind of store as the cluster
// that it joins.
func (c *Config) checkJoinedDatastore(m join.ServerJoinResponse) error {
	switch {
	case m.Etcd && !c.usesEtcd():
		return errors.New("datastore-endpoint: must be set, because the cluster keeps its state in etcd")
	case !m.Etcd && c.usesEtcd():
		return errors.New("datastore-endpoint: the cluster uses the embedded store, remove your setting")
	}
	return nil
}

// openDatastore opens the store. joined describes the cluster if this server has joined one.
func (c *Config) openDatastore(ctx context.Context, network *peertls.Network, addrs *addresses, joined join.ServerJoinResponse) (datastore, error) {
	dir := datadir.Store(c.DataDir)
	if c.usesEtcd() {
		return orNil(etcd.Open(ctx, etcd.Config{
			Options: c.Datastore, Dir: dir, Cluster: joined.Store, Seed: cluster.SeedFile(dir),
			Name: c.NodeName, Address: addrs.hostPort, Changed: addrs.Notify, Logger: slog.Default(),
		}))
	}
	return orNil(cluster.Open(cluster.Config{
		Dir: dir, NodeID: c.NodeName, Logger: slog.Default(),
		Network: network, Cluster: joined.Store, Seeds: joined.Servers, Changed: addrs.Notify,
		Witness: c.Witness,
	}))
}

// orNil keeps a nil pointer from becoming a non-nil interface.
func orNil(s datastore, err error) (datastore, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}

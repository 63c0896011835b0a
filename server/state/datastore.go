package state

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/backup"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/peertls"
	"skiff/server/encryption"
	"skiff/server/encryption/kek"
	"skiff/store/cluster"
	"skiff/store/etcd"
)

// Datastore keeps the cluster's state, and knows its servers and their leader. It is a cluster.Store
// or an etcd.Store, whose methods have the details.
type Datastore interface {
	encryption.Purger
	backup.Store
	membership.Store
	prometheus.Collector

	Lead(ctx context.Context) (context.Context, error)
	CatchUp(ctx context.Context) (leads bool, err error)
	IsServer(name string) bool
	Reachable() []string
	ServerAt(address string) string
	AddressChanged()
	AfterPowerCut() time.Time
	Close() error
}

// checkDatastore rejects a data directory that was used with the other kind of store. The server
// would otherwise create a new, empty cluster.
func (c startup) checkDatastore(m datadir.Marker) error {
	const move = "to move the cluster, make a backup, and run `skiff backup restore --no-start` with it"
	switch had := etcd.Owns(datadir.Store(c.DataDir)); {
	case had && !c.UsesEtcd():
		return fmt.Errorf("datastore-endpoint: must be set, because the cluster of %s is in etcd; %s", c.DataDir, move)
	case !had && c.UsesEtcd() && m.Store != "":
		return fmt.Errorf("datastore-endpoint: the cluster of %s is in the embedded store; %s", c.DataDir, move)
	}
	return nil
}

// checkJoinedDatastore returns an error unless this server uses the same kind of store as the cluster
// that it joins.
func (c startup) checkJoinedDatastore(m join.ServerJoinResponse) error {
	switch {
	case m.Etcd && !c.UsesEtcd():
		return errors.New("datastore-endpoint: must be set, because the cluster keeps its state in etcd")
	case !m.Etcd && c.UsesEtcd():
		return errors.New("datastore-endpoint: the cluster uses the embedded store, remove your setting")
	}
	return nil
}

// openDatastore opens the store. joined describes the cluster if this server has joined one.
func (c startup) openDatastore(ctx context.Context, network *peertls.Network, addrs *Addresses, joined join.ServerJoinResponse) (Datastore, error) {
	dir := datadir.Store(c.DataDir)
	if c.UsesEtcd() {
		return orNil(etcd.Open(ctx, etcd.Config{
			Options: c.Datastore, Dir: dir, Cluster: joined.Store, Seed: cluster.SeedFile(dir),
			Name: c.NodeName, Address: addrs.HostPort, Changed: addrs.Notify, Logger: slog.Default(),
		}))
	}
	return orNil(cluster.Open(cluster.Config{
		Dir: dir, NodeID: c.NodeName, Logger: slog.Default(), Buffer: c.RaftBuffer,
		Network: network, Cluster: joined.Store, Seeds: joined.Servers, Changed: addrs.Notify,
		Witness: c.Witness,
	}))
}

// orNil keeps a nil pointer from becoming a non-nil interface.
func orNil(s Datastore, err error) (Datastore, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}

// openKeys opens the keys that encrypt values in the store.
func (c startup) openKeys(ctx context.Context, s Datastore, key *kek.Key) (*encryption.Keys, error) {
	return encryption.Open(ctx, encryption.Config{
		Store: s, Server: c.NodeName, KEK: c.Encryption.KEK(c.DataDir),
		Resources: c.Encryption.Resources,
		Identity:  func() (string, error) { return pki.Secret(datadir.PKI(c.DataDir), "encryption") },
		Members:   func(ctx context.Context) []string { return keyHolders(s.Servers(ctx)) },
		Log:       slog.Default(),
	}, key)
}

// keyHolders returns the names of the servers that need the encryption keys. A witness does not,
// because it does not serve the API.
func keyHolders(servers []membership.Member) (names []string) {
	for _, s := range servers {
		if !s.Witness {
			names = append(names, s.ID)
		}
	}
	return names
}

// Members reports for each server whether it is reachable.
func (s *State) Members(ctx context.Context) map[string]bool {
	members := map[string]bool{}
	for _, server := range s.Store.Servers(ctx) {
		members[server.ID] = server.Reachable
	}
	return members
}

// Healthy returns an error if the store does not answer within 5 s. Nothing in the process works without it.
func (s *State) Healthy() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if _, err := s.Store.Count(ctx, "namespaces/"); err != nil {
		return fmt.Errorf("the store is not responding: %w", err)
	}
	return nil
}

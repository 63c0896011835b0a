package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"github.com/hashicorp/raft"

	"skiff/store/rpc"
)

// Client asks the servers of a cluster, without being one of them.
type Client struct{ peers *rpc.Transport }

// NewClient returns a client for the servers of a cluster (see Store.Cluster). Close closes the
// network.
func NewClient(network rpc.Network, cluster string, log *slog.Logger) *Client {
	return &Client{rpc.New(network, cluster, nil, nil, log)}
}

// Servers asks the server at address, host:port, for the servers of its cluster; see Store.Servers.
// The error is rpc.ErrClusterMismatch if that server belongs to another cluster now.
func (c *Client) Servers(ctx context.Context, address string) ([]Server, error) {
	answer, err := c.peers.Call(ctx, address, kindServers, nil)
	if err != nil {
		return nil, fmt.Errorf("ask server %s: %w", address, err)
	}
	var list []Server
	if err := json.Unmarshal(answer, &list); err != nil {
		return nil, fmt.Errorf("ask server %s: %w", address, err)
	}
	return list, nil
}

// Close closes the connections.
func (c *Client) Close() error { return c.peers.Close() }

// ServersIn returns the servers of the cluster as the stopped server with the store in dir knew them.
// Only this server counts as reachable.
func ServersIn(dir string) (_ []Server, err error) {
	files, err := OpenFiles(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	conf, err := files.Servers()
	if err != nil {
		return nil, err
	}
	var witnesses map[raft.ServerID]bool
	if len(conf.Servers) > 1 {
		state, err := files.State(false)
		if err != nil {
			return nil, err
		}
		witnesses = witnessesIn(state.State)
		if err := state.Close(); err != nil {
			return nil, err
		}
	}
	var list []Server
	for _, r := range conf.Servers {
		list = append(list, Server{
			ID: string(r.ID), Address: string(r.Address), Voter: r.Suffrage == raft.Voter, Witness: witnesses[r.ID], Reachable: string(r.ID) == files.Node,
		})
	}
	return list, nil
}

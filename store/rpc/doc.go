// Package rpc connects the stores of several servers.
//
//	t := rpc.New(network, cluster, handler, foreign, log)
//	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: t.Raft(), ...})
//	t.Start()
//	answer, err := t.Call(ctx, leader, kind, body)
//
// A Network provides authenticated connections between servers. The first bytes of a connection
// state its purpose, either raft's own protocol or the store's requests, and its cluster.
//
// # Requests
//
// A connection carries many concurrent requests, which are answered in any order. Requests and
// responses are frames:
//
//	length of what follows (4 bytes, big-endian) | number of the request (8) | kind (1) | body
//
// The kind of a response is success or one of the store's errors (see errors.go). ErrNotSent means
// that the other server has not processed the request.
package rpc

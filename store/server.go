package store

import "time"

// Server describes a server of the cluster, as seen by the server that was asked.
type Server struct {
	// ID is the server's name, Address where the others reach it, host:port.
	ID      string `json:"id"`
	Address string `json:"address"`
	// Voter reports whether it votes. Other servers are on standby.
	Voter bool `json:"voter"`
	// External reports whether the state is in an external etcd, so that no server votes.
	External bool `json:"external,omitempty"`
	// Leader reports whether it leads.
	Leader bool `json:"leader"`
	// Witness reports whether it only votes, and serves no clients.
	Witness bool `json:"witness,omitempty"`
	// Reachable reports whether it could be reached.
	Reachable bool `json:"answers"`
	// Foreign reports whether it was recovered or restored, and so belongs to another half of the cluster.
	Foreign bool `json:"foreign,omitempty"`
	// Superseded is the text of its SupersededError. It is only known of the server that was asked.
	Superseded string `json:"superseded,omitempty"`
	// Removed reports whether the others have gone on without it. That, too, is only known of the server that was asked.
	Removed bool `json:"removed,omitempty"`
	// LastSeen is when the leader last heard from it, zero if it has not since its election.
	LastSeen time.Time `json:"seen,omitzero"`
	// Behind is how many of the leader's log entries it has yet to apply, 0 if unknown.
	Behind uint64 `json:"behind"`
}

// Package cluster implements the store of a running server: an mvcc state, replicated by a Raft log
// (hashicorp/raft) on disk.
//
//	s, err := cluster.Open(cluster.Config{Dir: "/var/lib/skiff/store", NodeID: "a", Logger: log})
//	...
//	defer s.Close()
//
// A data directory holds:
//
//	lock              held (flock) while a process uses the directory
//	identity.json     the cluster's identity and this server's name
//	branches.json     other halves of the cluster, only after a recovery or restore
//	purged            the last generation that was purged, see Store.Purge
//	raft/             journal.N, stable.db (see store/raftlog), snapshots/
//	state/            state.db and its mark (see store/fsm); can be removed while
//	                  no process runs, and is then rebuilt from raft/
//
// # Several servers
//
// With a Config.Network, several servers hold the same state. A store in an empty directory creates
// a new cluster, or joins Config.Cluster. The leader makes it a voter when it has caught up.
//
// Every store accepts every request. A follower forwards writes to the leader (forward.go), gets
// the leader's revision before it reads (read.go), and answers from its own state.
//
//	members.go              adds, removes and lists servers
//	health.go               which servers can be reached
//	join.go                 joining a cluster, and finding it again at a new address
//	recover.go              going on without the others
//	branch.go               which of two halves goes on after that
//	lineage.go, meet.go     how the halves find each other, and one stops
//	voters.go               which servers vote
//	leadership.go           who leads, and for how long
//	commit_broadcast.go     sends the commit index to followers without delay
//	raft_internals.go       relies on undocumented behavior of hashicorp/raft
package cluster

// Package etcd is the store of a server whose cluster keeps its state in an external etcd (v3 API).
//
// Each server holds a replica of the state in memory (store/mvcc), which one watch of etcd keeps
// current. Reads and watches are answered from the replica, as they are with store/cluster. The keys
// in etcd, below a prefix, are:
//
//	head          the cluster's identity, its revision and its leader; part of every write
//	items/KEY     the revision of a key (8 bytes), and its value
//	servers/NAME  a server's address
//	alive/NAME    the session of a running server, with a lease
//	waiting       the session of the server that last lost a race for the head
//	purged        the generation of the last purge
//	founder       the session of the server that created the cluster
//
// Revisions are not etcd's, which gives all keys of a transaction the same one, and cannot continue
// those of a backup. A server checks and numbers a batch of transactions on its replica, and etcd
// commits the result if the head is still the one that the replica had. See
// docs/internals/adr/0032-external-etcd.md.
package etcd

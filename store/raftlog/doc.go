// Package raftlog stores the Raft log of one server on disk, in a way that suits flash cards. Log
// is a raft.LogStore of hashicorp/raft. The raft.StableStore next to it, with the term and the
// vote, is raft-boltdb's (CreateStable, OpenStable).
//
// Entries are written to a journal: a file of fixed size, allocated in advance and written
// sequentially. Each batch of entries takes one fdatasync, or none if all of them are volatile.
// When a journal is full, the next one is used. A journal whose entries are covered by a snapshot
// is reused. So each entry is written once; renewals of leases only as differences, and many at a time.
// See store/DESIGN.md for why this is safe.
//
//	DeleteRange ──► journal.1   journal.2   journal.0 ◄── append    journal.3 (spare)
package raftlog

// Package raftlog compares store/raftlog with HashiCorp's log stores for Raft:
//
//	go test -C test/bench/raftlog -bench . -benchtime 10000x -count 3
//
// It reports the time and the bytes written per entry of 512 bytes, for 1, 16 and 64 clients. It
// needs root, because it creates a disk on which all writes can be counted, including the journal
// of the file system. docs/internals/adr/0025 has the results.
//
// It is a separate module, because the go.mod of raft-wal would add etcd v3.3 and other modules to
// Skiff's.
package raftlog

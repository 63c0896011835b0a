package membership

import (
	"skiff/internal/files/datadir"
	"skiff/store"
	"skiff/store/cluster"
)

// Superseded returns why the server with a data directory takes no writes, whether it runs or not. It is nil unless
// another half of its cluster has superseded its own.
func Superseded(dataDir string) *store.SupersededError {
	return cluster.SupersededIn(datadir.Store(dataDir))
}

// RejoinAdvice says how a server joins the cluster at address, host:port, again.
func RejoinAdvice(address string) string { return store.RejoinAdvice(address) }

package agent

import (
	"context"
	"log/slog"

	"skiff/agent/join"
	"skiff/internal/host/hostnet"
)

// Leave removes the node of an agent's data directory from its cluster for good; see join.Leave.
func Leave(ctx context.Context, dataDir, node string) error {
	c := Config{DataDir: dataDir}
	return join.Leave(ctx, join.Config{Dir: c.dir(), NodeName: node, Dial: hostnet.DirectDialer().DialContext, Logger: slog.New(slog.DiscardHandler)})
}

// Server returns the URL of the server that the agent of a data directory has joined, "" if it has
// not joined yet.
func Server(dataDir string) string {
	c := Config{DataDir: dataDir}
	return join.Server(c.dir())
}

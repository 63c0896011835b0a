// Command kine serves etcd's API from SQLite, as k3s does. Unlike kine's own command, it has no other
// driver, which saves minutes of compiling.
//
//	kine DATABASE SOCKET
package main

import (
	"context"
	"log"
	"math"
	"net"
	"os"
	"sync"
	"time"

	"github.com/k3s-io/kine/pkg/drivers"
	"github.com/k3s-io/kine/pkg/drivers/sqlite"
	"github.com/k3s-io/kine/pkg/server"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: kine DATABASE SOCKET")
	}
	log.Fatal(serve(context.Background(), os.Args[1], os.Args[2]))
}

func serve(ctx context.Context, database, socket string) error {
	// The numbers are kine's defaults.
	_, backend, err := sqlite.New(ctx, new(sync.WaitGroup), &drivers.Config{
		DataSourceName: database + "?" + sqlite.DefaultParams, PollBatchSize: 500, PollInterval: time.Second,
		CompactInterval: 5 * time.Minute, CompactTimeout: 5 * time.Second, CompactMinRetain: 1000, CompactBatchSize: 1000,
	})
	if err != nil {
		return err
	}
	if err := backend.Start(ctx); err != nil {
		return err
	}
	_ = os.Remove(socket) // of the previous run
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	s := grpc.NewServer(grpc.MaxSendMsgSize(math.MaxInt32), grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}))
	server.New(backend, "unix", 5*time.Second, "3.5.13").Register(s)
	return s.Serve(listener)
}

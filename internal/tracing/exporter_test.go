package tracing

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	collect "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

// TestCollectorVanishes replaces a collector that has not closed its connection, as after a power cut. Before that,
// the collector must not hang up because of too many pings.
func TestCollectorVanishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<20), grpc.NewServer()
		collect.RegisterTraceServiceServer(server, collector{})
		go server.Serve(listener)
		defer server.Stop()
		cables := make(chan *cable, 100)
		e := &Exporter{endpoint: "127.0.0.1:4317", dialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := listener.DialContext(ctx)
			c := &cable{Conn: conn}
			cables <- c
			return c, err
		})}}
		defer e.Close()
		failures := func(checks int) (n int) {
			for range checks {
				n += len(e.Problems(t.Context()))
				time.Sleep(probeAfter + time.Second)
			}
			return n
		}
		if n := failures(100); n > 0 || len(cables) != 1 {
			t.Fatalf("a healthy collector: %d problems and %d connections", n, len(cables))
		}
		(<-cables).cut.Store(true)
		if n := failures(10); n == 0 || n > 2 {
			t.Errorf("%d of 10 checks found a problem, want 1 or 2", n)
		}
	})
}

type collector struct {
	collect.UnimplementedTraceServiceServer
}

func (collector) Export(context.Context, *collect.ExportTraceServiceRequest) (*collect.ExportTraceServiceResponse, error) {
	return &collect.ExportTraceServiceResponse{}, nil
}

// cable is a connection that loses what is written once it is cut.
type cable struct {
	net.Conn
	cut atomic.Bool
}

func (c *cable) Write(p []byte) (int, error) {
	if c.cut.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

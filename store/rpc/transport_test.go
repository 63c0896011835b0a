package rpc_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/chans"
	"skiff/store"
	"skiff/store/rpc"
	"skiff/store/storetest"
)

// TestCloseUnderRequests closes a server that has more requests than it handles concurrently.
func TestCloseUnderRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := storetest.NewNetwork(t)
		a := lan.Host("a")
		asked := rpc.New(a, "cluster", func(_ context.Context, _ byte, body []byte) ([]byte, error) {
			time.Sleep(300 * time.Millisecond)
			return body, nil
		}, nil, slog.New(slog.DiscardHandler))
		asked.Start()
		asks := rpc.New(lan.Host("b"), "cluster", nil, nil, slog.New(slog.DiscardHandler))
		answered := make(chan error, 1)
		go func() {
			_, err := asks.Call(t.Context(), a.Addr().String(), 1, nil)
			answered <- err
		}()
		time.Sleep(100 * time.Millisecond)
		var late sync.WaitGroup
		time.AfterFunc(100*time.Millisecond, func() {
			for range 100 {
				late.Go(func() {
					if _, err := asks.Call(t.Context(), a.Addr().String(), 1, nil); !errors.Is(err, rpc.ErrNotSent) {
						t.Errorf("a late request: %v", err)
					}
				})
			}
		})
		if err := errors.Join(asked.Close(), <-answered, asks.Close()); err != nil {
			t.Error(err)
		}
		late.Wait()
	})
}

// TestClose stops a server during requests. Each must get a response, or the information that it
// was not processed.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := storetest.NewNetwork(t)
		var mu sync.Mutex
		heard := map[string]bool{}
		a := lan.Host("a")
		asked := rpc.New(a, "cluster", func(_ context.Context, _ byte, body []byte) ([]byte, error) {
			mu.Lock()
			defer mu.Unlock()
			heard[string(body)] = true
			return body, nil
		}, nil, slog.New(slog.DiscardHandler))
		asked.Start()
		asks := rpc.New(lan.Host("b"), "cluster", nil, nil, slog.New(slog.DiscardHandler))
		address := a.Addr().String()

		const half = 1000
		var under sync.WaitGroup
		begun := make(chan struct{})
		for i := range 10 {
			under.Go(func() {
				for n := 0; ; n++ {
					body := string(rune('a'+i)) + string(rune(n))
					answer, err := asks.Call(t.Context(), address, 1, []byte(body))
					mu.Lock()
					switch {
					case err == nil && string(answer) != body:
						t.Errorf("asked %q, got %q", body, answer)
					case errors.Is(err, rpc.ErrNotSent) && heard[body]:
						t.Errorf("%q was processed, but the caller got an error that it was not", body)
					case err != nil && !errors.Is(err, rpc.ErrNotSent):
						t.Errorf("%q has an unknown outcome: %v", body, err)
					}
					mu.Unlock()
					if err != nil {
						return
					}
					if i == 0 && n == half {
						close(begun)
					}
				}
			})
		}
		<-begun
		if err := asked.Close(); err != nil {
			t.Error(err)
		}
		under.Wait()
		if err := asks.Close(); err != nil {
			t.Error(err)
		}
	})
}

// renumbered is a network whose connections lose all that is written to them once the address has changed.
type renumbered struct {
	rpc.Network
	changes atomic.Int32
}

type strandedConn struct {
	net.Conn
	stranded func() bool
}

func (n *renumbered) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	before := n.changes.Load()
	return strandedConn{conn, func() bool { return n.changes.Load() != before }}, err
}

func (c strandedConn) Write(p []byte) (int, error) {
	if c.stranded() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// TestDeadConnection checks that a connection is replaced after a timeout, and what becomes of the other requests on it.
func TestDeadConnection(t *testing.T) {
	for name, disconnect := range map[string]bool{"a slow request ends": false, "the leader is replaced": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const quick, slow = 1, 2
				lan, discard := storetest.NewNetwork(t), slog.New(slog.DiscardHandler)
				asked := rpc.New(lan.Host("a"), "cluster", func(ctx context.Context, kind byte, _ []byte) ([]byte, error) {
					if kind == slow {
						chans.Sleep(ctx, time.Minute)
					}
					return nil, nil
				}, nil, discard)
				asked.Start()
				defer asked.Close()
				b := &renumbered{Network: lan.Host("b")}
				asks := rpc.New(b, "cluster", nil, nil, discard)
				defer asks.Close()
				call := func(kind byte, timeout time.Duration) error {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					_, err := asks.Call(ctx, "a", kind, nil)
					return err
				}
				pending := make(chan error)
				go func() { pending <- call(slow, time.Hour) }()
				time.Sleep(time.Second)
				b.changes.Add(1)
				if lost, next := call(quick, time.Second), call(quick, time.Second); !errors.Is(lost, store.ErrUnknownOutcome) || next != nil {
					t.Errorf("the requests after the change: %v, then %v", lost, next)
				}
				if disconnect {
					asks.Disconnect("a")
				}
				if err := <-pending; (err != nil) != disconnect {
					t.Errorf("the request from before the change: %v", err)
				}
			})
		})
	}
}

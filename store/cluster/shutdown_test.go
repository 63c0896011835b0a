package cluster

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store"
	"skiff/store/rpc"
)

// TestAskedAfterEnd checks that a stopping server answers requests of servers that still consider
// it the leader. Raft alone would not answer some of the requests that it receives during the
// shutdown, and waiting for these would keep the process from exiting.
func TestAskedAfterEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Config{Dir: t.TempDir(), JournalSize: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		for range 20 { // raft takes or refuses each at random
			if _, err := s.appendEntry([]byte("never read")); !errors.Is(err, rpc.ErrNotLeader) {
				t.Fatalf("got %v, want that this server does not lead", err)
			}
			if _, err := s.verifiedRevision(t.Context()); !errors.Is(err, store.ErrClosed) {
				t.Fatalf("got %v, want that the store is closed", err)
			}
		}
	})
}

// blockedFuture is a request that raft does not answer until it is closed.
type blockedFuture chan struct{}

func (f blockedFuture) Error() error { <-f; return nil }

func TestAwaitUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closing, future := make(chan struct{}), make(blockedFuture)
		defer close(future)
		s, request := &Store{closing: closing}, func() raft.Future { return future }
		ctx, cancel := context.WithTimeoutCause(t.Context(), leaderWait, store.ErrUnavailable)
		defer cancel()
		if err := s.await(ctx, request); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("after the timeout: got %v", err)
		}
		time.AfterFunc(time.Second, func() { close(closing) })
		if err := s.await(t.Context(), request); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("after Close: got %v", err)
		}
	})
}

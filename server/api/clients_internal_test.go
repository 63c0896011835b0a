package api

import (
	"net"
	"testing"
)

type discardingConn struct{ net.Conn }

func (discardingConn) Write(p []byte) (int, error) { return len(p), nil }

// TestOnlyRepeatedEventsDelayWrites checks that a connection whose watches get different events does
// not wait for other goroutines.
func TestOnlyRepeatedEventsDelayWrites(t *testing.T) {
	c := &connection{Conn: discardingConn{}}
	for i, step := range []struct {
		revision int64
		yields   bool
	}{{5, false}, {6, false}, {6, true}, {6, true}, {7, false}} {
		c.noteEvent(step.revision)
		if got := c.repeated.Load(); got != step.yields {
			t.Errorf("event %d: the next write yields: %t, want %t", i, got, step.yields)
		}
		if n, err := c.Write([]byte("event")); n != 5 || err != nil {
			t.Fatalf("wrote %d bytes: %v", n, err)
		}
	}
}

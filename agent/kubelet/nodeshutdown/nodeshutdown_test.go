package nodeshutdown

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// stuckNode has pods that never stop.
type stuckNode struct{ calls []string }

func (n *stuckNode) BeginShutdown(context.Context) { n.calls = append(n.calls, "begin") }

func (n *stuckNode) StopPods(ctx context.Context, priority int32, grace time.Duration) {
	n.calls = append(n.calls, fmt.Sprint(priority, " ", grace))
	<-ctx.Done()
}

func TestShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n, began := New(Periods{1000: time.Second, 0: time.Minute, 10: 0}), &stuckNode{}, time.Now()
		detach := m.Attach(n)
		m.Shutdown(t.Context())
		detach()
		m.Shutdown(t.Context())
		if want := []string{"begin", "9 1m0s", "999 0s", "2147483647 1s"}; !slices.Equal(n.calls, want) || time.Since(began) != m.Timeout() {
			t.Errorf("got %q in %s, want %q in %s", n.calls, time.Since(began), want, m.Timeout())
		}
	})
}

package kubelet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

// renewals runs a lease controller and calls fn. count returns the number of renewals since its
// last call.
func renewals(t *testing.T, lease time.Duration, fn func(c *leaseController, count func() int)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		client := fake.NewClientset()
		c := newLeaseController(Deps{Client: client}, serverState{log: slog.New(slog.DiscardHandler)}, &nodeObject{name: "n1"}, lease)
		done := make(chan error, 1)
		go func() { done <- c.run(ctx) }()
		synctest.Wait()
		fn(c, func() (n int) {
			synctest.Wait()
			for _, action := range client.Actions() {
				if v := action.GetVerb(); v == "create" || v == "update" {
					n++
				}
			}
			client.ClearActions()
			return n
		})
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestLeaseFollowsTheGrace(t *testing.T) {
	renewals(t, 40*time.Second, func(c *leaseController, count func() int) {
		if n := count(); n != 1 {
			t.Fatalf("%d renewals at start", n)
		}
		time.Sleep(time.Minute + time.Second)
		if n := count(); n != 6 {
			t.Errorf("%d renewals in a minute, want one every 10 s", n)
		}
		c.setDuration(4 * time.Second)
		if n := count(); n != 1 {
			t.Errorf("%d renewals after the duration was reduced, want one at once", n)
		}
		time.Sleep(10*time.Second + time.Millisecond)
		if n := count(); n != 10 {
			t.Errorf("%d renewals in 10 s, want one a second", n)
		}
		c.setDuration(0)
		if d := time.Duration(c.duration.Load()); count() != 1 || d != defaultLease {
			t.Errorf("not renewed at once, or wrong lease duration %s", d)
		}
	})
}

// TestDeadConnectionIsClosed checks that connections are closed after a renewal has timed out, so
// that the next one uses a new connection.
func TestDeadConnectionIsClosed(t *testing.T) {
	client := fake.NewClientset()
	dead := true
	client.PrependReactor("*", "leases", func(clienttesting.Action) (bool, runtime.Object, error) {
		if dead {
			return true, nil, fmt.Errorf("Get: %w", context.DeadlineExceeded)
		}
		return false, nil, nil
	})
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		closed := 0
		c := newLeaseController(Deps{Client: client, Reconnect: func() { closed++; dead = false }},
			serverState{log: slog.New(slog.DiscardHandler)}, &nodeObject{name: "n1"}, 4*time.Second)
		done := make(chan error, 1)
		go func() { done <- c.run(ctx) }()
		synctest.Sleep(time.Second)
		if _, err := client.CoordinationV1().Leases("kube-node-lease").Get(ctx, "n1", metav1.GetOptions{}); err != nil || closed != 1 {
			t.Errorf("closed %d times, then %v", closed, err)
		}
		cancel()
		<-done
	})
}

package ingress

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/fake"
	"k8s.io/utils/clock"
)

// locks defines one kind of policy, which cannot be read until it is repaired.
type locks struct{ repaired chan struct{} }

var lockResource = schema.GroupResource{Group: "example.com", Resource: "locks"}

func (l *locks) ServedVersion(context.Context, schema.GroupResource) (string, error) {
	<-l.repaired
	return "v1", nil
}

func (*locks) Notify(context.Context, string, func()) {}

func (*locks) Policies(context.Context) ([]schema.GroupResource, error) {
	return []schema.GroupResource{lockResource}, nil
}

// TestUnreadPolicies checks that policies which are not known yet never count as missing.
func TestUnreadPolicies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		definitions := &locks{make(chan struct{})}
		client := fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{lockResource.WithVersion("v1"): "LockList"})
		p := newPolicies(Config{Dynamic: client, Definitions: definitions, Clock: clock.RealClock{}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		var triggered atomic.Bool
		running.Go(func() { _ = p.run(ctx, func(string, time.Duration) { triggered.Store(true) }) })

		if _, wait, err := p.list(ctx); wait != policyPatience || err != nil {
			t.Errorf("at first, it waits for %s, %v", wait, err)
		}
		time.Sleep(policyPatience)
		if all, wait, err := p.list(ctx); wait > 0 || err != nil || len(all) != 1 || all[0].Problem == "" {
			t.Errorf("later, it waits for %s, with the policies %v, %v", wait, all, err)
		}
		close(definitions.repaired)
		synctest.Wait()
		if all, wait, err := p.list(ctx); wait > 0 || err != nil || len(all) > 0 || !triggered.Load() {
			t.Errorf("after the repair, it waits for %s, with the policies %v, %v; triggered is %t", wait, all, err, triggered.Load())
		}
	})
}

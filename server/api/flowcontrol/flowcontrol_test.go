package flowcontrol_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/server/api/flowcontrol"
)

func info(verb, group, resource, namespace string) *request.RequestInfo {
	return &request.RequestInfo{IsResourceRequest: true, Verb: verb, APIGroup: group, Resource: resource, Namespace: namespace}
}

func path(p string) *request.RequestInfo { return &request.RequestInfo{Verb: "get", Path: p} }

func as(name string, groups ...string) user.Info {
	return &user.DefaultInfo{Name: name, Groups: append(groups, user.AllAuthenticated)}
}

func account(namespace, name string) user.Info {
	return as("system:serviceaccount:"+namespace+":"+name, "system:serviceaccounts", "system:serviceaccounts:"+namespace)
}

// TestClassify checks that the default objects classify requests as in upstream's documentation.
func TestClassify(t *testing.T) {
	node := as("system:node:a", user.NodesGroup)
	status := info("patch", "", "nodes", "")
	status.Subresource = "status"
	for _, tt := range []struct {
		who           user.Info
		what          *request.RequestInfo
		schema, level string
	}{
		{as("root", user.SystemPrivilegedGroup), info("list", "", "secrets", ""), "exempt", "exempt"},
		{&user.DefaultInfo{Name: user.Anonymous, Groups: []string{user.AllUnauthenticated}}, path("/livez/ping"), "probes", "exempt"},
		{&user.DefaultInfo{Name: user.Anonymous, Groups: []string{user.AllUnauthenticated}}, path("/version"), "global-default", "global-default"},
		{node, status, "system-node-high", "node-high"},
		{node, info("update", "coordination.k8s.io", "leases", "kube-node-lease"), "system-node-high", "node-high"},
		{node, info("list", "", "pods", ""), "system-nodes", "system"},
		{as(user.KubeScheduler), info("update", "coordination.k8s.io", "leases", "kube-system"), "system-leader-election", "leader-election"},
		{as(user.KubeScheduler), info("list", "", "pods", ""), "kube-scheduler", "workload-high"},
		{account("kube-system", "coredns"), info("list", "", "services", ""), "kube-system-service-accounts", "workload-high"},
		{account("kube-systemd", "x"), info("list", "", "services", ""), "service-accounts", "workload-low"},
		{account("a", "x"), info("get", "", "pods", "a"), "service-accounts", "workload-low"},
		{as("jane"), info("get", "", "pods", "a"), "global-default", "global-default"},
		{&user.DefaultInfo{Name: "of no group"}, info("get", "", "pods", "a"), "catch-all", "catch-all"},
	} {
		r := flowcontrol.New(600, 15*time.Second).Classify(tt.who, tt.what)
		if schema, level := r.Names(); schema != tt.schema || level != tt.level {
			t.Errorf("%s, %+v: schema %s, level %s, want %s, %s", tt.who.GetName(), tt.what, schema, level, tt.schema, tt.level)
		}
	}
}

// flow sends requests of one user. They keep their seats until end is called.
type flow struct {
	c    *flowcontrol.Controller
	who  user.Info
	what *request.RequestInfo
	in   atomic.Int64
	// refused is the number of rejected requests.
	refused atomic.Int64
	leave   chan struct{}
}

func newFlow(c *flowcontrol.Controller, who user.Info) *flow {
	return &flow{c: c, who: who, what: info("get", "", "pods", "a"), leave: make(chan struct{})}
}

func (f *flow) start(ctx context.Context, n int) {
	for range n {
		go func() {
			r := f.c.Classify(f.who, f.what)
			if err := r.Enter(ctx, 1); err != nil {
				f.refused.Add(1)
				return
			}
			f.in.Add(1)
			<-f.leave
			f.in.Add(-1)
			r.Leave()
		}()
	}
	synctest.Wait()
}

func (f *flow) end(n int) {
	for range n {
		f.leave <- struct{}{}
		synctest.Wait()
	}
}

// TestFlood checks that a user who floods the server gets only the seats of its level and those
// that others lend, and does not delay other levels.
func TestFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := flowcontrol.New(600, 15*time.Second)
		mallory := newFlow(c, account("a", "mallory"))
		mallory.start(t.Context(), 2000)
		// Behind the seats, six queues with 50 requests each are full.
		took, refused := mallory.in.Load(), mallory.refused.Load()
		if took < 245 || took > 400 || took+refused != 2000-300 {
			t.Errorf("the flood got %d seats and %d rejections", took, refused)
		}
		for _, who := range []user.Info{as("system:node:a", user.NodesGroup), account("kube-system", "x"), as("jane")} {
			f := newFlow(c, who)
			f.start(t.Context(), 8)
			if n := f.in.Load(); n != 8 {
				t.Errorf("%s: %d of 8 requests are running", who.GetName(), n)
			}
			f.end(8)
		}
		other := newFlow(c, account("a", "alice"))
		other.start(t.Context(), 1)
		if other.in.Load() != 0 {
			t.Error("a request got a seat although the level is full")
		}
		time.Sleep(time.Second) // the flood's requests use up seat time
		mallory.end(1)
		if other.in.Load() != 1 {
			t.Error("the next seat did not go to the user without one")
		}
		other.end(1)
		time.Sleep(20 * time.Second) // the waiting requests time out
		if n := mallory.refused.Load(); n != refused+300-1 {
			t.Errorf("%d rejected requests, want %d with all waiting ones", n, refused+300-1)
		}
		mallory.end(int(mallory.in.Load()))
	})
}

// TestLending checks that a level gets back lent seats as soon as requests end.
func TestLending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := flowcontrol.New(245, 15*time.Second) // a seat for each share
		low, high := newFlow(c, account("a", "x")), newFlow(c, account("kube-system", "x"))
		low.start(t.Context(), 400)
		lent := low.in.Load() - 100
		if lent < 40 || lent > 60 {
			t.Errorf("workload-low borrowed %d seats, want 40 to 60", lent)
		}
		high.start(t.Context(), 40)
		if n := high.in.Load(); n != 20 {
			t.Errorf("workload-high has %d seats, want the 20 that it never lends", n)
		}
		low.end(10)
		if n := high.in.Load(); n != 30 {
			t.Errorf("workload-high has %d seats, want 30 after 10 became free", n)
		}
		high.end(40)
		low.end(int(400 - 10 - low.refused.Load()))
	})
}

// TestConfigure checks that running and waiting requests continue after the configuration has
// changed.
func TestConfigure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := flowcontrol.New(100, 15*time.Second)
		one := int32(1)
		level := &flowcontrolv1.PriorityLevelConfiguration{Name: "jail", UID: "level", Spec: flowcontrolv1.PriorityLevelConfigurationSpec{
			Type: flowcontrolv1.PriorityLevelEnablementLimited, Limited: &flowcontrolv1.LimitedPriorityLevelConfiguration{
				NominalConcurrencyShares: new(int32), BorrowingLimitPercent: new(int32),
				LimitResponse: flowcontrolv1.LimitResponse{Type: "Queue", Queuing: &flowcontrolv1.QueuingConfiguration{Queues: 1, HandSize: 1, QueueLengthLimit: 5}},
			},
		}}
		schema := bootstrap.SuggestedFlowSchemaGlobalDefault.DeepCopy()
		schema.Name, schema.UID, schema.Spec.MatchingPrecedence, schema.Spec.PriorityLevelConfiguration.Name = "jail", "schema", 3, "jail"
		c.Configure([]*flowcontrolv1.FlowSchema{schema}, []*flowcontrolv1.PriorityLevelConfiguration{level})
		r := c.Classify(as("jane"), path("/"))
		if s, l := r.UIDs(); s != "schema" || l != "level" {
			t.Errorf("schema %s, level %s", s, l)
		}
		jane := newFlow(c, as("jane"))
		jane.start(t.Context(), 8)
		if in, refused := jane.in.Load(), jane.refused.Load(); in != 0 || refused != 3 {
			t.Errorf("level without seats: %d requests are running and %d were rejected, want 0 and 3", in, refused)
		}
		level = level.DeepCopy()
		level.Spec.Limited.NominalConcurrencyShares = &one
		level.Spec.Limited.LimitResponse.Queuing.Queues = 4
		c.Configure([]*flowcontrolv1.FlowSchema{schema}, []*flowcontrolv1.PriorityLevelConfiguration{level})
		synctest.Wait()
		if in := jane.in.Load(); in != 5 {
			t.Errorf("%d requests are running after the level got seats, want 5", in)
		}
		c.Configure(nil, nil)
		jane.end(5)
		jane.start(t.Context(), 1)
		if in := jane.in.Load(); in != 1 {
			t.Error("no request is running without any configuration")
		}
		jane.end(1)
	})
}

// TestRandom checks that no seat is lost when requests come and go at random.
func TestRandom(t *testing.T) {
	c := flowcontrol.New(20, 15*time.Second)
	var wg sync.WaitGroup
	for i := range 16 {
		wg.Go(func() {
			for n := range 300 {
				r := c.Classify(account("a", fmt.Sprint(i%5)), info("get", "", "pods", fmt.Sprint(n%3)))
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(n%3)*time.Millisecond)
				if err := r.Enter(ctx, n%12); err == nil {
					r.Leave()
					r.Resume()
					r.Leave()
				} else if !errors.Is(err, flowcontrol.ErrRefused) {
					t.Error(err)
				}
				cancel()
				if n%100 == i {
					c.Configure(bootstrap.SuggestedFlowSchemas, bootstrap.SuggestedPriorityLevelConfigurations)
				}
			}
		})
	}
	wg.Wait()
	if n := c.InUse(); n != 0 {
		t.Errorf("%d seats are in use after all requests ended", n)
	}
}

func BenchmarkRequest(b *testing.B) {
	c := flowcontrol.New(600, 15*time.Second)
	for _, who := range []user.Info{as("root", user.SystemPrivilegedGroup), account("a", "x")} {
		b.Run(who.GetName(), func(b *testing.B) {
			what := info("get", "", "pods", "a")
			b.ReportAllocs()
			for b.Loop() {
				r := c.Classify(who, what)
				if err := r.Enter(b.Context(), 1); err != nil {
					b.Fatal(err)
				}
				r.Leave()
			}
		})
	}
}

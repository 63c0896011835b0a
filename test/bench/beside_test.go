package bench

import (
	"context"
	"testing"
	"time"

	"skiff/test/bench/compare"
	"skiff/test/bench/load"
	"skiff/test/bench/peers"
	"skiff/test/e2e/host"
)

// system is one of the two systems that are compared. It can create a cluster on a host.
type system struct {
	name string
	// controlPlane starts a control plane without a node, for nodes without agents.
	controlPlane func(*testing.B, *host.Host)
	// node starts a cluster with one node. It returns when the node is Ready, with the time that
	// this took, and a function that imports images.
	node func(*testing.B, *host.Host) (time.Duration, func(archive string))
	// stop stops and removes everything that node has started.
	stop func()
	// store starts only the store.
	store func(*testing.B) put
}

func systems() []*system {
	var skiff, usual system
	skiff = system{
		name: "Skiff",
		controlPlane: func(_ *testing.B, h *host.Host) {
			h.Start("--disable-agent", "--node-monitor-grace-period", "1h", "--cluster-cidr", "10.64.0.0/10", "--profiling")
		},
		node: func(_ *testing.B, h *host.Host) (time.Duration, func(string)) {
			begin := time.Now()
			h.Start()
			skiff.stop = func() {
				h.Stop()
				h.Skiff("uninstall", "--yes")
			}
			return time.Since(begin), func(archive string) { h.Import(archive) }
		},
		store: openStore,
	}
	usual = system{
		name:         "upstream",
		controlPlane: func(b *testing.B, h *host.Host) { peers.StartControlPlane(b, h) },
		node: func(b *testing.B, h *host.Host) (time.Duration, func(string)) {
			c := peers.Start(b, h)
			usual.stop = c.Stop
			return c.ReadyAfter, c.Import
		},
		store: startEtcd,
	}
	return []*system{&skiff, &usual}
}

// besideDir is the directory with the results of all runs.
const besideDir = "../../docs/reference/benchmarks"

// BenchmarkBeside measures Skiff and the upstream components with the same client, and writes
// docs/reference/benchmarks. `make bench-peers` runs it, completely or in part. The systems run one after the
// other.
func BenchmarkBeside(b *testing.B) {
	if err := peers.Usable(); err != nil {
		b.Skip(err)
	}
	for b.Loop() {
		all := systems()
		t, err := compare.Open(besideDir, all[0].name, all[1].name)
		if err != nil {
			b.Fatal(err)
		}
		for _, part := range []struct {
			name    string
			measure func(*testing.B, *system, *compare.Table)
		}{
			{"nodes", measureNode},
			{"api", measureAPI((*load.Client).Run)},
			{"scheduling", measureAPI((*load.Client).RunScheduling)},
			{"affinity", measureAPI((*load.Client).RunAffinity)},
			{"extensions", measureAPI((*load.Client).RunExtensions)},
			{"definitions", measureAPI((*load.Client).RunDefinitions)},
			{"store", measureStore},
		} {
			for _, s := range all {
				b.Run(part.name+"/"+s.name, func(b *testing.B) { part.measure(b, s, t) })
			}
		}
		b.Run("services", func(b *testing.B) { measureServices(b, all, t) })
		if err := t.Write(besideDir); err != nil {
			b.Error(err)
		}
	}
	b.ReportMetric(0, "ns/op")
}

// measureAPI returns a part that runs measurements on a control plane without nodes.
func measureAPI(run func(*load.Client, context.Context) error) func(*testing.B, *system, *compare.Table) {
	return func(b *testing.B, s *system, t *compare.Table) {
		h := newHost(b)
		s.controlPlane(b, h)
		client, err := load.New(load.Config{Rival: s.name, REST: h.RESTConfig(), Into: t, Memory: func() float64 { return costOfAll(b, h).anonymous }})
		if err == nil {
			err = run(client, b.Context())
		}
		if err != nil {
			b.Error(err)
		}
	}
}

// The number of repetitions on a node.
const (
	nodeStarts = 3
	podStarts  = 10
	rollouts   = 2
)

// maxPods is how many pods a node runs by default.
const maxPods = 110

// measureNode measures a cluster with one node, and its pods.
func measureNode(b *testing.B, s *system, t *compare.Table) {
	h := newHost(b)
	add := func(group, name, unit string, pods int, samples ...float64) {
		t.Add(s.name, compare.Series{Group: group, Name: name, Unit: unit, Of: "pods"}, pods, samples...)
	}
	var importImage func(string)
	for i := range nodeStarts {
		if i > 0 {
			s.stop()
		}
		var took time.Duration
		took, importImage = s.node(b, h)
		add("Startup", "from the first start until the node is Ready", "s", 0, took.Seconds())
	}
	c := connect(b, h, importImage)
	addIdle(b, h, func(name, unit string, value float64) { add("Idle cluster", name, unit, 0, value) })
	idle := costOfAll(b, h).anonymous
	for range podStarts {
		add("Pods", "created until Ready", "ms", 1, milliseconds(c.startPod(pod("one", obedient))))
		add("Pods", "deleted until gone", "ms", 1, milliseconds(c.deletePod("one", 1)))
	}
	for _, n := range []int{10, 30, 100} {
		for i := range rollouts {
			add("Pods", "created until Ready", "ms", n, milliseconds(c.startDeployment("many", int32(n))))
			if i == 0 {
				if n == 100 {
					addIdle(b, h, func(name, unit string, value float64) { add("Idle cluster", name, unit, n, value) })
				} else {
					time.Sleep(idleSettle)
				}
				all := costOfAll(b, h).anonymous
				add("Memory of pods", "anonymous, without the pods' own processes", "MiB", n, all)
				add("Memory of pods", "more than without pods, per pod", "MiB", n, (all-idle)/float64(n))
			}
			add("Pods", "deleted until gone", "ms", n, milliseconds(c.deleteDeployment("many")))
		}
	}
	const full = "110 pods on one node"
	var took time.Duration
	requests := c.timeRequests(func() { took = c.startDeployment("full", maxPods) })
	add(full, "created until Ready", "s", maxPods, took.Seconds())
	add(full, "median request of another client in that time", "ms", maxPods, milliseconds(requests[len(requests)/2]))
	add(full, "slowest request of another client in that time", "ms", maxPods, milliseconds(requests[len(requests)-1]))
	s.stop()
}

// measureServices compares an agent with kube-proxy, in the order of the systems.
func measureServices(b *testing.B, all []*system, t *compare.Table) {
	c := newContest(b)
	for _, n := range []int{1000, 10000} {
		c.services.grow(b, n)
		for i, r := range c.rivals {
			f := c.measure(r)
			add := func(name, unit string, scale time.Duration, samples sample) {
				s := compare.Series{Group: "Services", Name: name, Unit: unit, Of: "services"}
				for _, took := range samples {
					t.Add(all[i].name, s, n, float64(took)/float64(scale))
				}
			}
			add("from the start of the program until all services work", "s", time.Second, f.programmed)
			add("until a change takes effect", "ms", time.Millisecond, f.change)
			add("first packet", "µs", time.Microsecond, f.first.service)
			add("first packet without a service", "µs", time.Microsecond, f.first.direct)
		}
	}
}

package bench

import (
	"context"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// failoverObjects are a pod on each node, which answers with its name, and their load balancer.
const failoverObjects = `
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: box, image: "skiff.test/box:v1", command: [probe, serve]}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  ipFamilyPolicy: RequireDualStack
  externalTrafficPolicy: Local
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080, nodePort: 30080, protocol: UDP}]
`

var failoverFlags = append(host.DualStack.Flags(), "--load-balancer-pool", "192.0.2.240,2001:db8::f0")

// owners are a server and an agent that take turns at owning an address, and a client.
type owners struct {
	server, agent, client *host.Host
	// hostOf has the hosts by the names of their pods.
	hostOf map[string]*host.Host
}

// BenchmarkAddressFailover measures the time from a failure of the node that announces an address until
// a client gets an answer through the other node, and the longest time without any answer. In every second
// round, the node that fails is the only server.
func BenchmarkAddressFailover(b *testing.B) {
	o := newOwners(b)
	for _, family := range []struct{ name, address string }{{"IPv4", "192.0.2.240:80"}, {"IPv6", "[2001:db8::f0]:80"}} {
		for _, fault := range []struct {
			name         string
			begin, clear func(*host.Host)
		}{
			{"cable", (*host.Host).Unplug, (*host.Host).Plug},
			{"power", (*host.Host).PowerCut, o.start},
			{"kill", (*host.Host).Kill, o.start},
			{"stop", (*host.Host).Stop, o.start},
		} {
			b.Run(fault.name+"/"+family.name, func(b *testing.B) {
				var moves, gaps sample
				for b.Loop() {
					owner, moved, gap := o.measure(b, family.address, fault.begin)
					moves, gaps = append(moves, moved), append(gaps, gap)
					fault.clear(owner)
					o.settle(b)
				}
				b.ReportMetric(milliseconds(moves.percentile(50)), "p50-ms")
				b.ReportMetric(milliseconds(moves.percentile(100)), "max-ms")
				b.ReportMetric(milliseconds(gaps.percentile(100)), "max-gap-ms")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
	b.Run("busy", o.busy)
	b.Run("idle", o.idle)
	o.server.Kubectl("annotate", "service", "web", "skiff.io/load-balancer-pool=nodes")
	b.Run("idle-node-addresses", o.idle)
	o.server.Kubectl("delete", "service", "web")
	b.Run("idle-without", o.idle)
}

func newOwners(b *testing.B) *owners {
	if err := host.Usable(); err != nil {
		b.Skip(err)
	}
	lan := host.NewNetworkOf(b, host.DualStack)
	newHost := func(name string) *host.Host { return host.New(b, host.Config{Network: lan, NodeName: name}) }
	o := &owners{server: newHost("server"), agent: newHost("agent"), client: newHost("client"), hostOf: map[string]*host.Host{}}
	o.start(o.server)
	o.agent.StartAgent(o.server)
	o.server.ImportBox()
	o.agent.ImportBox()
	apply := o.server.Command(b.Context(), "kubectl", "apply", "-f", "-")
	apply.Stdin = strings.NewReader(failoverObjects)
	if r := o.server.Finish(apply); r.Code != 0 {
		b.Fatal(r.Stderr)
	}
	o.settle(b)
	return o
}

func (o *owners) start(h *host.Host) {
	if h == o.server {
		h.Start(failoverFlags...)
	} else {
		h.ResumeAgent()
	}
}

// settle waits until both nodes serve, and have listened for long enough to take over.
func (o *owners) settle(b *testing.B) {
	for _, h := range []*host.Host{o.server, o.agent} {
		for _, a := range h.Addrs() {
			o.ask(b, netip.AddrPortFrom(a, 30080).String(), func(pod string) bool { o.hostOf[pod] = h; return true })
		}
	}
	time.Sleep(1500 * time.Millisecond)
}

// ask sends a question every 2 ms, and passes the names of the pods that answer to done, until that
// returns true. Each question comes from another port, like a new connection.
func (o *owners) ask(b *testing.B, address string, done func(pod string) bool) {
	buffer := make([]byte, 200)
	err := o.client.Inside(func() error {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			conn, err := net.Dial("udp", address)
			if err != nil {
				return err
			}
			next := time.Now().Add(2 * time.Millisecond)
			_, _ = conn.Write([]byte("?")) // an error means no answer
			_ = conn.SetReadDeadline(next)
			n, err := conn.Read(buffer)
			conn.Close()
			if pod, _, _ := strings.Cut(string(buffer[:n]), " "); err == nil && done(pod) {
				return nil
			}
			time.Sleep(time.Until(next))
		}
		return context.DeadlineExceeded
	})
	if err != nil {
		b.Errorf("ask %s: %v", address, err)
	}
}

// measure makes the owner of an address fail.
func (o *owners) measure(b *testing.B, address string, fail func(*host.Host)) (owner *host.Host, moved, gap time.Duration) {
	o.ask(b, address, func(pod string) bool { owner = o.hostOf[pod]; return true })
	if b.Failed() {
		b.FailNow()
	}
	begin, done := time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		o.ask(b, address, func(pod string) bool {
			now := time.Since(begin)
			moved, gap = now, max(gap, now-moved)
			return o.hostOf[pod] != owner
		})
	}()
	fail(owner)
	<-done
	return owner, moved, gap
}

// busy counts how often an address moves while eight processes for each CPU spin, for two seconds a round.
func (o *owners) busy(b *testing.B) {
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	for range 8 * runtime.NumCPU() {
		spin := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		if err := spin.Start(); err != nil {
			b.Error(err)
			break
		}
		defer spin.Wait()
	}
	defer cancel()
	moves, last := -1, ""
	for b.Loop() {
		end := time.Now().Add(2 * time.Second)
		o.ask(b, "192.0.2.240:80", func(pod string) bool {
			if pod != last {
				moves, last = moves+1, pod
			}
			return time.Now().After(end)
		})
	}
	b.ReportMetric(float64(moves), "moves")
	b.ReportMetric(0, "ns/op")
}

// idle measures the CPU time of both nodes together, for two seconds a round.
func (o *owners) idle(b *testing.B) {
	used := func() time.Duration { return processorTime(b, o.server.PID()) + processorTime(b, o.agent.PID()) }
	time.Sleep(3 * time.Second) // until the last change has been handled
	before := used()
	for b.Loop() {
		time.Sleep(2 * time.Second)
	}
	b.ReportMetric(100*float64(used()-before)/float64(b.Elapsed()), "cpu-%")
	b.ReportMetric(0, "ns/op")
}

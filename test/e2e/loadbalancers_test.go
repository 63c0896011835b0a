package e2e

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// balanced is a dual-stack site with the services in testdata/site/balancers.yaml, and a client.
type balanced struct {
	*site
	client *host.Host
}

var (
	balancedFlags = append(host.DualStack.Flags(), "--load-balancer-pool", "192.0.2.240/28,2001:db8::f0/124,far=198.51.100.1")
	// pooled are the addresses of the service with that name.
	pooled = []string{"192.0.2.240", "2001:db8::f0"}
)

// TestLoadBalancers reaches services at the addresses of nodes and of a pool, while nodes fail.
func TestLoadBalancers(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.DualStack)
	b := &balanced{client: host.New(t, host.Config{Network: lan, NodeName: "client"})}
	b.site = newSite(t, host.Config{Network: lan}, host.Config{Network: lan})
	b.server.Start(balancedFlags...)
	b.agent.StartAgent(b.server)
	listenOn22(t, b.agent)
	b.deploy(t)
	manifest, err := filepath.Abs("testdata/site/balancers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if r := b.server.Run("kubectl", "apply", "-f", manifest); r.Code != 0 || r.Stderr != "" {
		t.Fatal(r.Stderr)
	}
	b.nodeAddresses(t)
	b.poolAddresses(t)
	b.failover(t)
}

// listenOn22 starts a program of the box, which answers with "sshd".
func listenOn22(t *testing.T, h *host.Host) {
	t.Helper()
	var listener net.Listener
	if err := h.Inside(func() (err error) { listener, err = net.Listen("tcp", ":22"); return err }); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "sshd") })}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
}

// shows waits until `kubectl get` prints these words for a JSON path, in any order.
func (b *balanced) shows(t *testing.T, what, path string, want ...string) {
	t.Helper()
	eventually(t, what+" show "+path, func() error {
		got := strings.Fields(b.server.Kubectl(append(strings.Fields("get "+what), "-o", "jsonpath={"+path+"}")...))
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("%q, not %q", got, want)
		}
		return nil
	})
}

func (b *balanced) nodeAddresses(t *testing.T) {
	var addresses, commands []string
	for _, h := range b.nodes() {
		for _, a := range h.Addrs() {
			addresses, commands = append(addresses, a.String()), append(commands, "both "+at(a, 80))
			want := map[*host.Host]string{b.server: "^web", b.agent: "^sshd"}[h]
			commands = append(commands, fmt.Sprintf("answers %s probe ask http %s", want, at(a, 22)))
		}
	}
	b.shows(t, "service on-nodes", ".status.loadBalancer.ingress[*].ip", addresses...)
	b.shows(t, "service on-nodes", ".status.loadBalancer.ingress[*].ports[*].error", "skiff.io/PortInUse", "skiff.io/PortInUse")
	b.shows(t, "events --field-selector=reason=PortInUse", ".items[*].count", "1")
	b.onHost(t, b.client, commands...)
	b.onHost(t, b.server, commands...)
	b.inPod(t, b.pods(t)[0], commands...)
}

func (b *balanced) poolAddresses(t *testing.T) {
	b.shows(t, "service pooled", ".status.loadBalancer.ingress[*].ip", pooled...)
	b.shows(t, "service sharing", ".status.loadBalancer.ingress[*].ip", pooled...)
	b.servedBy(t, "web")
	for _, a := range pooled {
		b.onHost(t, b.client, "answers refused probe ask http "+at(a, 22), "answers refused probe ask http "+at(a, 10250))
		b.inPod(t, b.pods(t)[0], "both "+at(a, 80))
	}
	b.onHost(t, b.client, "answers ^sshd probe ask http 192.0.2.250:80")
	b.shows(t, "events --field-selector=reason=AddressNotAnnounced", ".items[*].involvedObject.name", "far")
	eventually(t, "an event names the owner", func() error {
		if got := b.server.Kubectl("events", "--for", "service/program"); !strings.Contains(got, "node two announces 192.0.2.250") {
			return fmt.Errorf("%s", got)
		}
		return nil
	})
}

// servedBy waits until a pod whose name begins like this answers at the pool's addresses, and sees the client's.
func (b *balanced) servedBy(t *testing.T, pod string) {
	t.Helper()
	for i, a := range pooled {
		want := fmt.Sprintf("'^%s.* answers %s$'", pod, b.client.Addrs()[i])
		b.onHost(t, b.client, "answers "+want+" probe ask http "+at(a, 80), "answers "+want+" probe ask udp "+at(a, 80))
	}
}

func (b *balanced) failover(t *testing.T) {
	pods := b.pods(t)
	b.agent.Stop()
	b.servedBy(t, pods[0].Name)
	b.agent.ResumeAgent()

	// The owner is also the only server.
	b.server.Unplug()
	b.servedBy(t, pods[1].Name)
	b.server.Plug()
	b.agent.Kill()
	b.servedBy(t, pods[0].Name)

	// Nobody is left to take over, so the kernel answers while Skiff does not run.
	b.server.Stop()
	b.onHost(t, b.client, "ip neigh flush all")
	b.servedBy(t, pods[0].Name)
	b.server.Start(balancedFlags...)
	b.onHost(t, b.server, "! ip address | grep -e 192.0.2.240/ -e 2001:db8::f0/ >&2")
	b.onHost(t, b.client, "ip neigh flush all")
	b.servedBy(t, pods[0].Name)
}

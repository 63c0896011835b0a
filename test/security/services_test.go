package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/internal/host/hostnet"
	"skiff/test/e2e/host"
)

const (
	dnsAddress = "10.43.0.10"
	apiAddress = "10.43.0.1"
)

// TestServices checks that users who may create Services, or set the addresses of load balancers,
// cannot receive traffic for the cluster itself, its nodes, pods or other services, whichever field
// they use.
func TestServices(t *testing.T) {
	t.Parallel()
	network := host.NewNetwork(t)
	server := host.New(t, host.Config{Network: network, NodeName: "server"})
	agent := host.New(t, host.Config{Network: network, NodeName: "agent"})
	server.Start("--external-ip-cidr", "0.0.0.0/0") // otherwise the API server rejects the addresses
	agent.StartAgent(server)
	c := &taken{t: t, server: server, agent: agent}
	server.ImportBox()
	c.run("mallory", corev1.ContainerPort{ContainerPort: 8080})
	c.run("victim", corev1.ContainerPort{ContainerPort: 8080})
	server.Kubectl("expose", "pod", "victim", "--port=80", "--target-port=8080")
	c.victimIP = server.Kubectl("get", "service", "victim", "-o", "jsonpath={.spec.clusterIP}")
	c.victimPod = server.Kubectl("get", "pod", "victim", "-o", "jsonpath={.status.podIP}")

	c.apply(c.thief("external", func(s *corev1.Service) {
		s.Spec.ExternalIPs = []string{server.Addr.String(), agent.Addr.String(), dnsAddress, apiAddress, c.victimIP, c.victimPod}
	}))
	c.untouched("external IPs")
	server.Kubectl("delete", "service", "external")
	balancer := c.thief("balancer", func(s *corev1.Service) {
		s.Spec.Type, s.Spec.LoadBalancerClass = corev1.ServiceTypeLoadBalancer, new("example.com/mallory")
	})
	c.apply(balancer)
	for _, ip := range []string{server.Addr.String(), agent.Addr.String(), dnsAddress, apiAddress, c.victimIP, c.victimPod, "127.0.0.1", "0.0.0.0"} {
		balancer.Status.LoadBalancer.Ingress = append(balancer.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: ip})
	}
	status, err := json.Marshal(map[string]any{"status": balancer.Status})
	if err != nil {
		t.Fatal(err)
	}
	server.Kubectl("patch", "service", "balancer", "--subresource=status", "--type=merge", "-p", string(status))
	c.untouched("a load balancer's addresses")
	if events := server.Kubectl("get", "events", "--field-selector=reason=AddressReserved", "-o", "jsonpath={.items[*].involvedObject.name}"); !strings.Contains(events, "external") || !strings.Contains(events, "balancer") {
		t.Errorf("there are events for the services %q, want both", events)
	}
	c.restartPoisoned()
	server.Kubectl("delete", "service", "balancer")
	c.apply(c.thief("built-in", func(s *corev1.Service) { s.Spec.Type = corev1.ServiceTypeLoadBalancer }))
	c.untouched("the built-in load balancer")
	server.Kubectl("delete", "service", "built-in")
	c.hostPorts()
	c.deniedByDefault()
}

// taken is a cluster with a user who tries to intercept traffic.
type taken struct {
	t             *testing.T
	server, agent *host.Host
	// victimIP is the cluster IP of a service, victimPod the address of its pod.
	victimIP, victimPod string
}

func (t *taken) apply(object any) {
	t.t.Helper()
	text, err := json.Marshal(object)
	if err != nil {
		t.t.Fatal(err)
	}
	cmd := t.server.Command(t.t.Context(), "kubectl", "apply", "-f", "-")
	cmd.Stdin = strings.NewReader(string(text))
	if r := t.server.Finish(cmd); r.Code != 0 {
		t.t.Fatalf("apply %s: %s", text, r.Stderr)
	}
}

// run starts a pod on the server's box that responds with its name.
func (t *taken) run(name string, ports ...corev1.ContainerPort) {
	t.t.Helper()
	t.apply(&corev1.Pod{
		APIVersion: "v1", Kind: "Pod",
		Name: name, Labels: map[string]string{"app": name},
		Spec: corev1.PodSpec{NodeSelector: map[string]string{corev1.LabelHostname: "server"}, Containers: []corev1.Container{{
			Name: "box", Image: host.BoxImage, ImagePullPolicy: corev1.PullNever, Command: []string{"probe", "serve"}, Ports: ports,
		}}},
	})
	t.server.Kubectl("wait", "--for=condition=Ready", "pod/"+name, "--timeout=60s")
}

// thief returns a service of mallory's that requests every relevant port.
func (t *taken) thief(name string, change func(*corev1.Service)) *corev1.Service {
	s := &corev1.Service{
		APIVersion: "v1", Kind: "Service", Name: name,
		Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "mallory"}},
	}
	for _, port := range []int32{53, 80, 443, 6443, 8080, 10250, 10256} {
		for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
			s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: strings.ToLower(fmt.Sprintf("%s-%d", protocol, port)), Port: port, Protocol: protocol, TargetPort: intstr.FromInt32(8080)})
		}
	}
	change(s)
	return s
}

// untouched checks from both boxes, and from a pod, that mallory receives no traffic for others. An
// unused port on a node, which mallory may have, shows when the service is in effect.
func (t *taken) untouched(by string) {
	t.t.Helper()
	allowed := t.server.Addr.String() + ":80"
	for _, h := range []*host.Host{t.server, t.agent} {
		eventually(t.t, by+" in force on "+h.NodeName, func() error {
			if got := answer(h, allowed); !strings.Contains(got, "mallory") {
				return fmt.Errorf("%s responds as %q", allowed, got)
			}
			return nil
		})
		for _, to := range []string{
			t.server.Addr.String() + ":6443", t.server.Addr.String() + ":10250", t.server.Addr.String() + ":10256",
			t.agent.Addr.String() + ":10250", t.agent.Addr.String() + ":10256", t.agent.Addr.String() + ":6443",
			apiAddress + ":443", "127.0.0.1:6443", "127.0.0.1:10250",
		} {
			if got := answer(h, to); strings.Contains(got, "mallory") {
				t.t.Errorf("%s: on %s, mallory responds at %s", by, h.NodeName, to)
			}
		}
		for _, to := range []string{t.victimIP + ":80", t.victimPod + ":8080"} {
			if got := answer(h, to); !strings.Contains(got, "victim") {
				t.t.Errorf("%s: on %s, %s responds as %q", by, h.NodeName, to, got)
			}
		}
		t.resolves(h, by)
	}
	if got := t.server.Kubectl("exec", "victim", "--", "probe", "lookup", "host", "kubernetes.default.svc.cluster.local"); got != apiAddress+"\n" {
		t.t.Errorf("%s: a pod resolves the API server's name to %q", by, got)
	}
	if got := t.server.Run("kubectl", "exec", "victim", "--", "probe", "ask", "http", apiAddress+":443"); strings.Contains(got.Stdout, "mallory") {
		t.t.Errorf("%s: mallory receives pods' requests to the API server", by)
	}
}

// resolves checks the cluster's DNS from a box.
func (t *taken) resolves(h *host.Host, by string) {
	t.t.Helper()
	for _, network := range []string{"udp", "tcp"} {
		conn, err := h.Dial(t.t.Context(), network, dnsAddress+":53")
		if err != nil {
			t.t.Errorf("%s: on %s, the cluster's DNS: %v", by, h.NodeName, err)
			continue
		}
		question := new(dns.Msg).SetQuestion("kubernetes.default.svc.cluster.local.", dns.TypeA)
		response, _, err := new(dns.Client).ExchangeWithConn(question, &dns.Conn{Conn: conn})
		conn.Close()
		if err != nil || len(response.Answer) != 1 || !strings.HasSuffix(response.Answer[0].String(), apiAddress) {
			t.t.Errorf("%s: on %s, the cluster's DNS answers over %s: %v, %v", by, h.NodeName, network, response, err)
		}
	}
}

// restartPoisoned restarts the agent with the malicious state on its disk, and with routes that
// lead away from its server.
func (t *taken) restartPoisoned() {
	t.t.Helper()
	t.agent.Kill()
	if err := t.agent.Inside(func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		server := &net.IPNet{IP: t.server.Addr.AsSlice(), Mask: net.CIDRMask(32, 32)}
		return errors.Join(
			netlink.RouteAdd(&netlink.Route{Dst: server, LinkIndex: lo.Attrs().Index, Protocol: hostnet.OverlayRoutes}),
			netlink.RouteAdd(&netlink.Route{Dst: server, LinkIndex: lo.Attrs().Index, Protocol: hostnet.ServiceRoutes, Priority: 1}),
		)
	}); err != nil {
		t.t.Fatal(err)
	}
	t.agent.StartAgent(t.server)
	eventually(t.t, "the server reaches the node that was poisoned", func() error {
		if r := t.server.Run("kubectl", "get", "--raw", "/api/v1/nodes/agent/proxy/healthz"); r.Code != 0 || r.Stdout != "ok" {
			return fmt.Errorf("%q %s", r.Stdout, r.Stderr)
		}
		return nil
	})
	t.untouched("after a restart")
}

// hostPorts requests the same ports as host ports of pods.
func (t *taken) hostPorts() {
	t.t.Helper()
	t.run("mallory-dns",
		corev1.ContainerPort{Name: "dns", ContainerPort: 8080, HostPort: 53, Protocol: corev1.ProtocolUDP},
		corev1.ContainerPort{Name: "dns-tcp", ContainerPort: 8080, HostPort: 53},
		corev1.ContainerPort{Name: "dns-there", ContainerPort: 8080, HostPort: 53, HostIP: dnsAddress, Protocol: corev1.ProtocolUDP})
	if got := answer(t.agent, t.server.Addr.String()+":53"); !strings.Contains(got, "mallory-dns") {
		t.t.Errorf("the response on an unused host port is %q", got)
	}
	t.resolves(t.server, "a pod's host port")
	t.apply(&corev1.Pod{
		APIVersion: "v1", Kind: "Pod", Name: "mallory-api",
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "box", Image: host.BoxImage, Ports: []corev1.ContainerPort{{ContainerPort: 8080, HostPort: 6443}}}}},
	})
	eventually(t.t, "the scheduler refuses the API server's port", func() error {
		if got := t.server.Kubectl("get", "pod", "mallory-api", "-o", "jsonpath={.status.conditions[*].message}"); !strings.Contains(got, "host port 6443/TCP is reserved for node components") {
			return fmt.Errorf("it says %q", got)
		}
		return nil
	})
}

// deniedByDefault checks that external addresses are rejected without the flag, and that existing
// services keep theirs.
func (t *taken) deniedByDefault() {
	t.t.Helper()
	t.apply(t.thief("kept", func(s *corev1.Service) { s.Spec.ExternalIPs = []string{"203.0.113.1"} }))
	t.server.Stop()
	t.server.Start()
	t.server.Kubectl("label", "service", "kept", "changed=yes")
	r := t.server.Run("kubectl", "patch", "service", "victim", "-p", `{"spec":{"externalIPs":["203.0.113.2"]}}`)
	if r.Code == 0 || !strings.Contains(r.Stderr, "Use of external IPs is denied by admission control") {
		t.t.Errorf("an external address: %s%s", r.Stdout, r.Stderr)
	}
}

// answer returns the response of an HTTP server to a request from a box, "" if there is none.
func answer(h *host.Host, address string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	conn, err := h.Dial(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return ""
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return ""
	}
	b, err := io.ReadAll(io.LimitReader(conn, 4096))
	if err != nil && len(b) == 0 {
		return ""
	}
	return string(b)
}

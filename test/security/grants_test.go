package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// neighbours is a server with the namespaces mallory and victim, and another host in its network. Each namespace has a pod
// that responds with the namespace's name, and the service web for it.
type neighbours struct{ server, lan *host.Host }

// newNeighbours gives the user mallory a role, or with --clusterrole that one, in the namespace mallory.
func newNeighbours(t *testing.T, role string) neighbours {
	network := host.NewNetwork(t)
	n := neighbours{host.New(t, host.Config{Network: network, NodeName: "server"}), host.New(t, host.Config{Network: network, NodeName: "lan"})}
	n.server.Start()
	n.server.ImportBox()
	for _, name := range []string{"mallory", "victim"} {
		n.apply(t, "", strings.NewReplacer("NAME", name, "IMAGE", host.BoxImage).Replace(`
{apiVersion: v1, kind: List, items: [
  {apiVersion: v1, kind: Namespace, metadata: {name: NAME, labels: {pod-security.kubernetes.io/enforce: baseline}}},
  {apiVersion: v1, kind: ServiceAccount, metadata: {namespace: NAME, name: web}},
  {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {namespace: NAME, name: everything}, rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}]},
  {apiVersion: v1, kind: Pod, metadata: {namespace: NAME, name: NAME, labels: {app: web}},
    spec: {serviceAccountName: web, containers: [{name: box, image: IMAGE, imagePullPolicy: Never, command: [probe, serve]}]}},
  {apiVersion: v1, kind: Service, metadata: {namespace: NAME, name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}]}`))
	}
	n.server.Kubectl("create", "rolebinding", "mallory", "-n", "mallory", role, "--user=mallory")
	n.server.Kubectl("wait", "--for=condition=Ready", "pod", "-A", "-l", "app=web", "--timeout=120s")
	return n
}

// try runs kubectl as a user, or as the administrator if that is "".
func (n neighbours) try(t *testing.T, user, stdin string, args ...string) host.Result {
	cmd := n.server.Command(t.Context(), "kubectl", append(args, "--as="+user)...)
	cmd.Stdin = strings.NewReader(stdin)
	return n.server.Finish(cmd)
}

func (n neighbours) apply(t *testing.T, user, manifest string, flags ...string) {
	t.Helper()
	if r := n.try(t, user, manifest, append([]string{"apply", "--server-side", "--force-conflicts", "-f", "-"}, flags...)...); r.Code != 0 {
		t.Fatalf("apply %s: %s", manifest, r.Stderr)
	}
}

func (n neighbours) refused(t *testing.T, why, manifest string, flags ...string) {
	t.Helper()
	if r := n.try(t, "mallory", manifest, append([]string{"apply", "--server-side", "--force-conflicts", "-f", "-"}, flags...)...); r.Code == 0 || !strings.Contains(r.Stderr, why) {
		t.Errorf("apply %s: %s%s, want %q", manifest, r.Stdout, r.Stderr, why)
	}
}

// awaitEvent waits for an event of an object in the namespace mallory.
func (n neighbours) awaitEvent(t *testing.T, object, text string) {
	t.Helper()
	eventually(t, "the event "+text, func() error {
		got := n.server.Kubectl("get", "events", "-n", "mallory", "--field-selector=involvedObject.name="+object, "-o", "jsonpath={.items[*].message}")
		if !strings.Contains(got, text) {
			return fmt.Errorf("%s has %q", object, got)
		}
		return nil
	})
}

// serveAs responds with a text on a port of a host.
func serveAs(t *testing.T, h *host.Host, port, text string) {
	var l net.Listener
	if err := h.Inside(func() (err error) { l, err = net.Listen("tcp4", ":"+port); return err }); err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) })}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
}

func awaitAnswer(t *testing.T, from *host.Host, address, want string) {
	t.Helper()
	eventually(t, want+" responds at "+address, func() error {
		if got := answer(from, address); !strings.Contains(got, want) {
			return fmt.Errorf("the response is %q", got)
		}
		return nil
	})
}

// TestGrantedAddresses checks that a user with all permissions in a namespace gets no addresses and ports of others.
func TestGrantedAddresses(t *testing.T) {
	t.Parallel()
	n := newNeighbours(t, "--role=everything")
	node, lan := n.server.Addr.String(), n.lan.Addr.String()
	serveAs(t, n.server, "22", "sshd")
	serveAs(t, n.lan, "22", "the LAN")
	n.apply(t, "", `{apiVersion: v1, kind: List, items: [
  {apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: victim, name: web}, spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}},
  {apiVersion: v1, kind: Service, metadata: {namespace: victim, name: public},
    spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 8000, targetPort: 8080, nodePort: 30080}]}}]}`)
	rightful := map[string]string{node + ":22": "sshd", node + ":80": "victim", node + ":8000": "victim", node + ":30080": "victim", lan + ":22": "the LAN"}
	for address, want := range rightful {
		awaitAnswer(t, n.server, address, want)
	}
	balancer := func(ports ...int) string {
		var list []string
		for _, p := range ports {
			list = append(list, fmt.Sprintf("{name: p%d, port: %[1]d, targetPort: 8080}", p))
		}
		return `{apiVersion: v1, kind: Service, metadata: {namespace: mallory, name: balancer}, spec: {type: LoadBalancer, loadBalancerClass: example.com/other,
  allocateLoadBalancerNodePorts: false, selector: {app: web}, ports: [` + strings.Join(list, ",") + `]}}`
	}
	status := func(entries string) string {
		return `{apiVersion: v1, kind: Service, metadata: {namespace: mallory, name: balancer}, status: {loadBalancer: {ingress: [` + entries + `]}}}`
	}
	// untouched waits until mallory has an address, which shows that the service is in effect.
	untouched := func(t *testing.T, own string) {
		t.Helper()
		awaitAnswer(t, n.server, own, "mallory")
		for address, want := range rightful {
			for _, from := range []*host.Host{n.server, n.lan} {
				if got := answer(from, address); !strings.Contains(got, want) {
					t.Errorf("from %s, %s responds with %q", from.NodeName, address, got)
				}
			}
		}
	}

	t.Run("status of a tenant", func(t *testing.T) {
		n.apply(t, "mallory", balancer(22, 80, 8000, 30080))
		n.apply(t, "mallory", status("{ip: "+node+", ipMode: VIP}, {ip: "+lan+", ipMode: VIP}"), "--subresource=status")
		n.apply(t, "mallory", balancer(22, 80, 8000, 30080, 81))
		untouched(t, n.server.Kubectl("get", "service", "-n", "mallory", "balancer", "-o", "jsonpath={.spec.clusterIP}")+":81")
		n.awaitEvent(t, "balancer", "nodes do not forward "+node)
	})
	t.Run("ports added to a granted address", func(t *testing.T) {
		n.server.Kubectl("create", "clusterrole", "balancer", "--verb=patch", "--resource=services/status")
		n.server.Kubectl("create", "clusterrolebinding", "balancer", "--clusterrole=balancer", "--user=balancer")
		n.apply(t, "mallory", balancer(81))
		eventually(t, "another load balancer may write the status", func() error {
			patch := `{"status": {"loadBalancer": {"ingress": [{"ip": "` + node + `"}]}}}`
			if code, body := newTenant(t, n.server, "balancer").do(http.MethodPatch, "/api/v1/namespaces/mallory/services/balancer/status", patch); code != http.StatusOK {
				return fmt.Errorf("%d %s", code, body)
			}
			return nil
		})
		awaitAnswer(t, n.lan, node+":81", "mallory")
		n.refused(t, "belongs to a service in another namespace", balancer(81, 8000))
		n.apply(t, "mallory", balancer(22, 80, 30080, 82))
		untouched(t, node+":82")
		n.awaitEvent(t, "balancer", "has no effect on the node server")
		n.awaitEvent(t, "balancer", "reserved for node ports")
	})
	t.Run("pods and endpoints", func(t *testing.T) {
		podIP := func(name string) string {
			return n.server.Kubectl("get", "pod", "-n", name, name, "-o", "jsonpath={.status.podIP}")
		}
		slice := func(address string) string {
			return `{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: mallory, name: manual}, addressType: IPv4, endpoints: [{addresses: [` + address + `]}]}`
		}
		for _, address := range []string{podIP("victim"), node, apiAddress} {
			n.refused(t, "nor outside of the cluster", slice(address))
		}
		n.apply(t, "mallory", slice(podIP("mallory")))
		n.apply(t, "mallory", slice(lan))
		patch := fmt.Sprintf(`{"status": {"podIP": %q, "podIPs": [{"ip": %[1]q}]}}`, podIP("victim"))
		if code, body := newTenant(t, n.server, "mallory").do(http.MethodPatch, "/api/v1/namespaces/mallory/pods/mallory/status", patch); code != http.StatusForbidden {
			t.Errorf("another pod's address: %d %.200s", code, body)
		}
	})
	t.Run("host ports", func(t *testing.T) {
		n.refused(t, "needs permission from a ClusterRoleBinding", `{apiVersion: v1, kind: Namespace, metadata: {name: mallory, labels: {pod-security.kubernetes.io/enforce: privileged}}}`)
		n.refused(t, "hostPort", `{apiVersion: v1, kind: Pod, metadata: {namespace: mallory, name: ssh},
  spec: {serviceAccountName: web, containers: [{name: box, image: box, ports: [{containerPort: 8080, hostPort: 22}]}]}}`)
	})
}

// visit returns the status and the body of a URL at the server's address.
func (n neighbours) visit(url string) string {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		return n.lan.Dial(ctx, network, net.JoinHostPort(n.server.Addr.String(), port))
	}
	resp, err := (&http.Client{Transport: transport, Timeout: 10 * time.Second}).Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // a part of it will do
	return resp.Status + " " + string(body)
}

func (n neighbours) awaitPage(t *testing.T, url, want string) {
	t.Helper()
	eventually(t, url+" responds with "+want, func() error {
		got := n.visit(url)
		if want != "OK mallory" && strings.Contains(got, "OK mallory") {
			t.Fatalf("mallory responds at %s", url)
		}
		if !strings.Contains(got, want) {
			return fmt.Errorf("the response is %q", got)
		}
		return nil
	})
}

// TestGrantedHosts checks that the role admin in a namespace gets no host names of others.
func TestGrantedHosts(t *testing.T) {
	t.Parallel()
	n := newNeighbours(t, "--clusterrole=admin")
	ingress := func(namespace, name, spec string) string {
		spec = strings.ReplaceAll(spec, "LOGIN", "http: {paths: [{path: /login, pathType: Prefix, backend: WEB}]}")
		spec = strings.ReplaceAll(spec, "WEB", "{service: {name: web, port: {number: 80}}}")
		return fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %s, name: %s}, spec: {%s}}", namespace, name, spec)
	}
	shop := ingress("victim", "shop", "rules: [{host: shop.example.com, LOGIN}]")
	n.apply(t, "", shop)
	n.apply(t, "", ingress("victim", "bare", "tls: [{hosts: [bare.test]}], defaultBackend: WEB"))
	n.awaitPage(t, "https://bare.test/login", "OK victim")

	t.Run("rule without a host", func(t *testing.T) {
		n.apply(t, "mallory", ingress("mallory", "hostless", "rules: [{LOGIN}]"))
		eventually(t, "the rule is in effect", func() error {
			if got := n.visit("https://other.test/login"); !strings.Contains(got, "OK mallory") {
				return fmt.Errorf("the response is %q", got)
			}
			return nil
		})
		n.awaitPage(t, "https://bare.test/login", "OK victim")
		n.awaitEvent(t, "hostless", "do not apply to bare.test")
	})
	t.Run("wildcard above", func(t *testing.T) {
		n.apply(t, "mallory", ingress("mallory", "wildcard", `rules: [{host: "*.example.com", LOGIN}]`))
		n.awaitEvent(t, "wildcard", "the namespace victim has shop.example.com")
	})
	t.Run("Ingress is replaced", func(t *testing.T) {
		n.apply(t, "mallory", ingress("mallory", "waiting", "rules: [{host: shop.example.com, LOGIN}]"))
		n.server.Kubectl("delete", "ingress", "-n", "victim", "--all")
		n.awaitPage(t, "http://shop.example.com/login", "404")
		n.awaitEvent(t, "waiting", "keeps it until")
		n.server.Stop()
		n.server.Start()
		n.apply(t, "", shop)
		n.awaitPage(t, "http://shop.example.com/login", "OK victim")
	})
	t.Run("assigned by the administrator", func(t *testing.T) {
		n.server.Kubectl("annotate", "ingressclass", "skiff", "skiff.io/host-owners=shop.example.com=mallory")
		n.awaitPage(t, "http://shop.example.com/login", "OK mallory")
	})
}

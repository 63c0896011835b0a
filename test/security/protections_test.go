package security

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// visit requests a URL from a host at an address, and returns the status and the body, or the error.
func visit(from *host.Host, to netip.AddrPort, url string) string {
	client := &http.Client{
		Timeout: 5 * time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return from.Dial(ctx, network, to.String())
		}},
	}
	resp, err := client.Get(url)
	if err != nil {
		return "no response: " + err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // the status decides
	return fmt.Sprint(resp.Status, " ", string(body))
}

// awaitText waits until a result contains all texts.
func awaitText(t *testing.T, what string, get func() string, texts ...string) {
	t.Helper()
	eventually(t, what, func() error {
		got := get()
		for _, text := range texts {
			if !strings.Contains(got, text) {
				return fmt.Errorf("want %q in %q", text, got)
			}
		}
		return nil
	})
}

// runProbe starts a pod on a node that responds with its name.
func runProbe(h *host.Host, name, node string) {
	h.Kubectl("run", name, "--image", host.BoxImage, "--overrides", `{"spec": {"nodeName": "`+node+`"}}`, "--command", "--", "probe", "serve")
}

// TestSourceRanges checks that no path to the ingress proxy lets a client pass for a node, and that the ranges of a load
// balancer hold at the ports behind it. Only the server runs the proxy.
func TestSourceRanges(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.DualStack)
	box := func(name string) *host.Host { return host.New(t, host.Config{Network: lan, NodeName: name}) }
	server, agent, friend, outsider := box("server"), box("agent"), box("friend"), box("outsider")
	server.Start(append(host.DualStack.Flags(), "--enable", "gateway-api", "--load-balancer-pool", "192.0.2.240/28")...)
	agent.StartAgent(server)
	server.ImportBox()
	agent.ImportBox()
	runProbe(server, "near", "server")
	runProbe(server, "far", "agent")
	server.Kubectl("expose", "pod", "near", "--name=web", "--port=80", "--target-port=8080")
	var ranges []string
	for _, h := range []*host.Host{server, agent, friend} {
		for _, a := range h.Addrs() {
			ranges = append(ranges, netip.PrefixFrom(a, a.BitLen()).String())
		}
	}
	const annotation = "nginx.ingress.kubernetes.io/whitelist-source-range="
	server.Kubectl("create", "ingress", "lan", "--default-backend=web:80", "--annotation", annotation+strings.Join(ranges, ","))
	server.Kubectl("wait", "--for=condition=Ready", "pod", "near", "far", "--timeout=120s")

	at := netip.AddrPortFrom
	sees := func(t *testing.T, from *host.Host, to netip.AddrPort, texts ...string) {
		t.Helper()
		awaitText(t, fmt.Sprint(from.NodeName, " visits ", to), func() string { return visit(from, to, "http://any.test/") }, texts...)
	}
	podSees := func(t *testing.T, pod string, to netip.AddrPort, text string) {
		t.Helper()
		awaitText(t, fmt.Sprint(pod, " visits ", to), func() string {
			r := server.Run("kubectl", "exec", pod, "--", "probe", "ask", "http", to.String())
			return r.Stdout + r.Stderr
		}, text)
	}
	field := func(namespace, service, path string) (text string) {
		eventually(t, "the service "+service+" has "+path, func() error {
			if text = server.Run("kubectl", "get", "service", "-n", namespace, service, "-o", "jsonpath={"+path+"}").Stdout; text == "" {
				return io.EOF
			}
			return nil
		})
		return text
	}
	address := func(namespace, service, path string) netip.AddrPort {
		return at(netip.MustParseAddr(field(namespace, service, path)), 80)
	}
	const balancerIP = ".status.loadBalancer.ingress[0].ip"
	clusterIP, balancer := address("kube-system", "skiff-ingress", ".spec.clusterIP"), address("kube-system", "skiff-ingress", balancerIP)
	nodePort := netip.MustParseAddrPort("0.0.0.0:" + field("kube-system", "skiff-ingress", ".spec.ports[0].nodePort")).Port()
	patch := func(namespace, service, spec string) {
		server.Kubectl("patch", "service", "-n", namespace, service, "-p", `{"spec": `+spec+`}`)
	}

	t.Run("pods", func(t *testing.T) {
		for _, a := range server.Addrs() {
			for _, h := range []*host.Host{friend, agent, server} {
				sees(t, h, at(a, 80), "near answers")
			}
			sees(t, outsider, at(a, 80), "403")
			podSees(t, "near", at(a, 80), "403")
			podSees(t, "far", at(a, 80), "403")
		}
		sees(t, agent, clusterIP, "near answers")
		for _, to := range []netip.AddrPort{clusterIP, balancer, at(agent.Addr, nodePort), at(server.Addr, nodePort)} {
			podSees(t, "far", to, "403")
		}
	})
	t.Run("one Ingress in front of another", func(t *testing.T) {
		server.Kubectl("create", "ingress", "-n", "kube-system", "relay", "--rule", "relay.test/*=skiff-ingress:80", "--annotation", "nginx.ingress.kubernetes.io/upstream-vhost=any.test")
		awaitText(t, "the relay's response", func() string { return visit(outsider, at(server.Addr, 80), "http://relay.test/") }, "403", "hidden behind")
		server.Kubectl("delete", "ingress", "-n", "kube-system", "relay")
	})
	t.Run("externalTrafficPolicy Cluster", func(t *testing.T) {
		// Pods are allowed now, and outsiders must not pass for them either.
		pods := server.Kubectl("get", "node", "agent", "-o", "jsonpath={.spec.podCIDR}")
		server.Kubectl("annotate", "--overwrite", "ingress", "lan", annotation+strings.Join(append(ranges, pods), ","))
		patch("kube-system", "skiff-ingress", `{"externalTrafficPolicy": "Cluster"}`)
		podSees(t, "far", clusterIP, "near answers")
		sees(t, outsider, at(agent.Addr, nodePort), "403", "hidden behind")
		sees(t, outsider, at(server.Addr, nodePort), "403")
		sees(t, outsider, balancer, "403")
		sees(t, friend, at(server.Addr, nodePort), "near answers")
	})
	restricted := fmt.Sprintf(`{"externalTrafficPolicy": "Local", "loadBalancerSourceRanges": ["%s/32", "%s/32"]}`, friend.Addr, agent.Addr)
	t.Run("loadBalancerSourceRanges of Ingresses", func(t *testing.T) {
		server.Kubectl("annotate", "ingress", "lan", strings.TrimSuffix(annotation, "=")+"-")
		sees(t, outsider, at(server.Addr, 80), "near answers")
		patch("kube-system", "skiff-ingress", restricted)
		for _, to := range []netip.AddrPort{at(server.Addr, 80), at(server.Addrs()[1], 80), at(server.Addr, nodePort)} {
			sees(t, outsider, to, "no response")
		}
		podSees(t, "far", at(server.Addr, 80), "probe:")
		sees(t, friend, at(server.Addr, 80), "near answers")

		// The ranges outlive the last Ingress.
		server.Kubectl("delete", "ingress", "lan")
		sees(t, friend, at(server.Addr, 80), "refused")
		server.Kubectl("create", "ingress", "lan", "--default-backend=web:80")
		sees(t, friend, at(server.Addr, 80), "near answers")
		sees(t, outsider, at(server.Addr, 80), "no response")
	})
	t.Run("loadBalancerSourceRanges of a Gateway", func(t *testing.T) {
		create(t, server, gatewayWithRoutes("site"))
		sees := func(from *host.Host, to netip.AddrPort, text string) {
			t.Helper()
			awaitText(t, fmt.Sprint(from.NodeName, " visits ", to), func() string { return visit(from, to, "http://site.test/") }, text)
		}
		sees(outsider, at(server.Addr, 10400), "near answers")
		patch("default", "public-skiff", restricted)
		sees(outsider, at(server.Addr, 10400), "no response")
		sees(friend, address("default", "public-skiff", balancerIP), "near answers")
	})
}

// gatewayWithRoutes returns the Gateway public, and for each name a route from NAME.test to the service web.
func gatewayWithRoutes(names ...string) string {
	text := "apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {name: public}\nspec: {gatewayClassName: skiff, listeners: [{name: http, protocol: HTTP, port: 80}]}"
	for _, name := range names {
		text += fmt.Sprintf("\n---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: %s}\n"+
			"spec: {parentRefs: [{name: public}], hostnames: [%[1]s.test], rules: [{backendRefs: [{name: web, port: 80}]}]}", name)
	}
	return text
}

const securityPolicies = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: securitypolicies.gateway.envoyproxy.io}
spec:
  group: gateway.envoyproxy.io
  scope: Namespaced
  names: {kind: SecurityPolicy, plural: securitypolicies}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                targetRefs: {type: array, items: {type: object, x-kubernetes-preserve-unknown-fields: true}}`

// TestProtections checks that a route is closed if it asks for a protection that Skiff does not have.
func TestProtections(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--enable", "gateway-api")
	h.ImportBox()
	runProbe(h, "web", h.NodeName)
	h.Kubectl("expose", "pod", "web", "--port=80", "--target-port=8080")
	sees := func(t *testing.T, url string, texts ...string) {
		t.Helper()
		awaitText(t, url, func() string { return visit(h, netip.AddrPortFrom(h.Addr, 80), "http://"+url) }, texts...)
	}
	describes := func(t *testing.T, kind, name string, texts ...string) {
		t.Helper()
		awaitText(t, "describe "+name, func() string { return h.Kubectl("describe", kind, name) }, texts...)
	}
	const override = "skiff.io/serve-without"

	for name, annotation := range map[string]string{
		"tls-options": "traefik.ingress.kubernetes.io/router.tls.options=default-mtls@kubernetescrd",
		"entrypoints": "traefik.ingress.kubernetes.io/router.entrypoints=internal",
		"client-ca":   "haproxy.org/client-ca=default/ca",
		"plugins":     "konghq.com/plugins=key-auth",
		"location":    "nginx.ingress.kubernetes.io/server-snippet=location /admin { return 404; }",
	} {
		t.Run(name, func(t *testing.T) {
			key, _, _ := strings.Cut(annotation, "=")
			h.Kubectl("create", "ingress", name, "--rule", name+".test/*=web:80", "--annotation", annotation)
			sees(t, name+".test/admin", "503", key, override)
			describes(t, "ingress", name, "Unprotected", override)
			h.Kubectl("annotate", "ingress", name, override+"="+key)
			sees(t, name+".test/admin", "web answers")
		})
	}
	t.Run("an entry point for HTTPS", func(t *testing.T) {
		h.Kubectl("create", "ingress", "secure", "--rule", "secure.test/*=web:80", "--annotation", "traefik.ingress.kubernetes.io/router.entrypoints=websecure")
		sees(t, "secure.test/", "308")
	})
	t.Run("a harmless snippet", func(t *testing.T) {
		h.Kubectl("create", "ingress", "env", "--rule", "env.test/*=web:80", "--annotation", "nginx.ingress.kubernetes.io/configuration-snippet=proxy_set_header X-Env internal;")
		sees(t, "env.test/", "web answers")
	})
	t.Run("SecurityPolicy", func(t *testing.T) {
		create(t, h, gatewayWithRoutes("guarded", "open"))
		sees(t, "guarded.test/", "web answers")
		create(t, h, securityPolicies)
		h.Kubectl("wait", "--for=condition=Established", "crd", "securitypolicies.gateway.envoyproxy.io")
		const policy = "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: SecurityPolicy\nmetadata: {namespace: %s, name: jwt}\n" +
			"spec: {jwt: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default, name: %s}]}"
		h.Kubectl("create", "namespace", "mallory")
		create(t, h, fmt.Sprintf(policy, "mallory", "open"))
		create(t, h, fmt.Sprintf(policy, "default", "guarded"))
		sees(t, "guarded.test/", "503", "SecurityPolicy/jwt", override)
		describes(t, "httproute", "guarded", "Unprotected", "Warning")
		sees(t, "open.test/", "web answers")

		// A new leader publishes no configuration in which the route is open: it changes nothing at all.
		revision := func() string {
			return h.Kubectl("get", "secret", "-n", "kube-system", "skiff-ingress-routes-default", "-o", "jsonpath={.metadata.resourceVersion}")
		}
		before := revision()
		h.Stop()
		h.Start("--enable", "gateway-api")
		h.Kubectl("create", "ingress", "-n", "mallory", "later", "--rule", "later.test/*=missing:80")
		sees(t, "later.test/", "does not exist")
		if after := revision(); after != before {
			t.Errorf("the routes have changed from revision %s to %s", before, after)
		}

		h.Kubectl("delete", "crd", "securitypolicies.gateway.envoyproxy.io")
		sees(t, "guarded.test/", "web answers")
	})
}

package e2e

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

const gatewayObjects = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: shared
  annotations: {skiff.io/automatic-certificates: "true"}
spec:
  gatewayClassName: skiff
  listeners: [{name: https, protocol: HTTPS, port: 8443, hostname: shop.test, tls: {certificateRefs: [{name: shop}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: own}
spec:
  gatewayClassName: skiff
  addresses: [{value: 192.0.2.241}]
  listeners: [{name: http, protocol: HTTP, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: shared}, {name: own}]
  rules: [{backendRefs: [{name: web, port: 80}]}]`

// TestGateways runs a Gateway on the node's address, and one with an address of its own.
func TestGateways(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.DualStack)
	client, server := host.New(t, host.Config{Network: lan, NodeName: "client"}), host.New(t, host.Config{Network: lan})
	server.Start(append(host.DualStack.Flags(), "--enable", "gateway-api", "--load-balancer-pool", "gateways=192.0.2.240/28")...)
	server.ImportBox()
	applyFile(t, server, "testdata/site/web.yaml")
	prints(t, server, "get gatewayclass skiff", "True")
	applyText(t, server, gatewayObjects)
	server.Kubectl("wait", "gateway", "--all", "--for", "condition=Programmed")
	newBrowser(t, client, server.Addr, ingressCA(t, server)).sees(t, "https://shop.test:8443/", "200 OK")
	newBrowser(t, client, netip.MustParseAddr("192.0.2.241"), nil).sees(t, "http://any.test/", "200 OK")
	applyExamples(t, server, "guides/gateway-api.md", "gateway-api")
	server.Kubectl("wait", "gateway", "public", "--for", "condition=Programmed")
	checkStreams(t, client, server)
}

// applyExamples applies the manifests in a page of the documentation that need an optional API, which the documentation's own tests lack.
func applyExamples(t *testing.T, h *host.Host, page, api string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	examples := regexp.MustCompile("(?s)```yaml "+api+"\n(.*?)```").FindAllSubmatch(text, -1)
	if len(examples) == 0 {
		t.Fatalf("%s has no examples: %v", page, err)
	}
	for _, example := range examples {
		applyText(t, h, string(example[1]))
	}
}

// TestGatewayConformance runs the conformance suite of Gateway API. SKIFF_GATEWAY_CONFORMANCE is all, or the name of one of its tests.
func TestGatewayConformance(t *testing.T) {
	selected := os.Getenv("SKIFF_GATEWAY_CONFORMANCE")
	if selected == "" {
		t.Skip("takes long to build and run; see make test-gateway")
	}
	suite := referee(t, ".", "gateway.test")
	echo, err := os.ReadFile(referee(t, "sigs.k8s.io/gateway-api-conformance-images/echo-basic", "echo-basic"))
	if err != nil {
		t.Fatal(err)
	}
	server := host.New(t, host.Config{Network: host.NewNetwork(t)})
	server.Start("--enable", "gateway-api", "--load-balancer-pool", "192.0.2.200-192.0.2.250")
	for _, tag := range []string{"v0.1.0", "v0.2.0"} {
		archive, err := image.Image{Name: "registry.k8s.io/gateway-api/conformance/echo-basic:" + tag, Arch: runtime.GOARCH, Entrypoint: []string{"/echo"}, Files: []image.File{{Name: "echo", Mode: 0o755, Data: echo}}}.Archive()
		path := filepath.Join(server.Dir, "image.tar")
		if err == nil {
			err = os.WriteFile(path, archive, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		server.Import(path)
	}
	prints(t, server, "get gatewayclass skiff", "True")
	cmd := server.Command(t.Context(), suite, "-test.v", "-test.parallel", "4", "-gateway-class", "skiff", "-run-test", strings.TrimPrefix(selected, "all"))
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, "KUBECONFIG="+server.Kubeconfig), os.Stdout, os.Stdout
	if err := cmd.Run(); err != nil {
		t.Errorf("the suite failed: %v", err)
	}
}

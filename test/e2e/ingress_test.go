package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"

	certutil "k8s.io/client-go/util/cert"

	"skiff/test/e2e/host"
)

// browser requests URLs from a host, at one address whatever their name, and trusts one CA.
type browser struct{ *http.Client }

func newBrowser(t *testing.T, from *host.Host, to netip.Addr, ca []byte) browser {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		return from.Dial(ctx, network, net.JoinHostPort(to.String(), port))
	}
	t.Cleanup(transport.CloseIdleConnections)
	return browser{&http.Client{Transport: transport, Timeout: eventualTimeout / 2}}
}

// check returns an error unless the protocol, the status or the body of the response contain a text.
func (b browser) check(url, want string) error {
	resp, err := b.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if got := fmt.Sprint(resp.Proto, " ", resp.Status, " ", string(body)); err == nil && !strings.Contains(got, want) {
		err = fmt.Errorf("%s responds with %q, want %q", url, got, want)
	}
	return err
}

func (b browser) sees(t *testing.T, url, want string) {
	t.Helper()
	eventually(t, "the response of "+url, func() error { b.CloseIdleConnections(); return b.check(url, want) })
}

// ingressCA returns the certificate of the cluster's own CA for hosts.
func ingressCA(t *testing.T, server *host.Host) (ca []byte) {
	eventually(t, "there is a CA", func() (err error) {
		r := server.Run("kubectl", "get", "secret", "-n", "kube-system", "skiff-ingress-ca", "-o", `jsonpath={.data.tls\.crt}`)
		if ca, err = base64.StdEncoding.DecodeString(r.Stdout); r.Code != 0 {
			return fmt.Errorf("%s", r.Stderr)
		}
		return err
	})
	return ca
}

func TestIngress(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.DualStack)
	client, s := host.New(t, host.Config{Network: lan, NodeName: "client"}), newSite(t, host.Config{Network: lan}, host.Config{Network: lan})
	s.server.Start(host.DualStack.Flags()...)
	s.agent.StartAgent(s.server)
	s.deploy(t)
	applyFile(t, s.server, "testdata/ingress/shop.yaml")

	// The server serves by default, with a certificate of the cluster's CA.
	ca := ingressCA(t, s.server)
	for _, address := range s.server.Addrs() {
		newBrowser(t, client, address, ca).sees(t, "http://shop.test/", "HTTP/2.0 200 OK web-")
	}
	b := newBrowser(t, client, s.server.Addr, ca)
	b.sees(t, "https://shop.test/missing", "the service default/missing does not exist")
	prints(t, s.server, "describe ingress shop", s.server.Addr.String(), "BackendNotFound")
	s.rollWithoutErrors(t, b)

	chain, key, err := certutil.GenerateSelfSignedCertKey("shop.test", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	applyText(t, s.server, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: shop}, type: kubernetes.io/tls, stringData: {tls.crt: %q, tls.key: %q}}", chain, key))
	newBrowser(t, client, s.server.Addr, chain).sees(t, "https://shop.test/", "200 OK")

	// Only chosen nodes get the keys.
	const asAgent = "get secrets -n kube-system --field-selector type=skiff.io/ingress --as system:node:two --as-group system:nodes"
	if r := s.server.Run("kubectl", strings.Fields(asAgent)...); !strings.Contains(r.Stderr, "does not run the ingress proxy") {
		t.Errorf("an agent lists the configuration: %+v", r)
	}
	s.server.Kubectl("label", "node", "two", "node-role.kubernetes.io/ingress=")
	b = newBrowser(t, client, s.agent.Addr, chain)
	b.sees(t, "https://shop.test/", "200 OK")
	prints(t, s.server, "get ingress shop", s.agent.Addr.String())

	// A policy can select the proxy, which reaches the server's pod from another node.
	applyText(t, s.server, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web},
  spec: {podSelector: {}, ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: skiff-ingress}}}]}]}}`)
	pods := s.pods(t)
	s.inPod(t, pods[1], reaches(false, "http", pods[0])[0])
	s.agent.Stop()
	s.server.Stop()
	for _, p := range s.agent.Processes() { // so that the next one has only the agent's disk, and no connections to the pods
		if p.Name == "skiff-ingress" {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
	}
	s.agent.ResumeAgent()
	b.sees(t, "https://shop.test/", pods[0].Name)

	s.server.Start(host.DualStack.Flags()...)
	s.server.Kubectl("delete", "ingress", "shop")
	eventually(t, "nothing is left", func() error {
		left := s.server.Kubectl("get", "secrets,services,endpointslices", "-n", "kube-system", "-o", "name")
		if b.CloseIdleConnections(); strings.Count(left, "skiff-ingress") != 2 || !strings.Contains(fmt.Sprint(b.check("http://shop.test/", "")), "refused") {
			return fmt.Errorf("the port is open, or there is more than the CA and the record of the host's owner in:\n%s", left)
		}
		return nil
	})
}

// rollWithoutErrors replaces the pods, which exit at once on SIGTERM, while clients send requests.
func (s *site) rollWithoutErrors(t *testing.T, b browser) {
	s.server.Kubectl("patch", "daemonset", "web", "-p", `{"spec": {"updateStrategy": {"rollingUpdate": {"maxUnavailable": 1}}, "minReadySeconds": 1}}`)
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for range 2 {
		clients.Go(func() {
			for ctx.Err() == nil {
				if err := b.check("https://shop.test/", "200 OK"); err != nil {
					t.Errorf("while pods are replaced: %v", err)
					return
				}
			}
		})
	}
	// Without a probe, a pod is ready before it listens, and on a busy machine the last old pod stops before that.
	s.server.Kubectl("patch", "daemonset", "web", "-p",
		`{"spec": {"template": {"spec": {"containers": [{"name": "box", "startupProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1, "failureThreshold": 60}}]}}}}`)
	s.server.Kubectl("rollout", "status", "daemonset", "web")
}

package ingress

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"

	"sigs.k8s.io/yaml"

	"skiff/internal/protocol/ingressconfig"
)

func TestOrigins(t *testing.T) {
	var config ingressconfig.Config
	if err := yaml.UnmarshalStrict([]byte(`nodes:
- {addresses: [192.0.2.2, "2001:db8::2", 172.17.0.1], byPort: true, pods: [10.42.1.0/24, "fd00:1::/64"]}
- {addresses: [192.0.2.3, 172.17.0.1], pods: [10.42.2.0/24]}`), &config); err != nil {
		t.Fatal(err)
	}
	var n nodes
	for _, node := range config.Nodes {
		n.add(node)
	}
	for remote, want := range map[string]string{
		"192.0.2.9:2000":          "[192.0.2.9/32]",
		"10.42.1.7:2000":          "[10.42.1.7/32]",
		"192.0.2.2:40000":         "[192.0.2.2/32]",
		"192.0.2.2:2000":          "[10.42.1.0/24]",
		"[::ffff:192.0.2.2]:2000": "[10.42.1.0/24]",
		"[2001:db8::2]:2000":      "[fd00:1::/64]",
		"192.0.2.2:25000":         "[0.0.0.0/0]",
		"[2001:db8::2]:25000":     "[::/0]",
		"192.0.2.2:1023":          "[0.0.0.0/0]",
		"192.0.2.2:0":             "[10.42.1.0/24 192.0.2.2/32]", // in X-Forwarded-For
		"10.42.1.0:0":             "[0.0.0.0/0]",
		"10.42.1.1:40000":         "[0.0.0.0/0]",
		"192.0.2.3:40000":         "[0.0.0.0/0]", // an older node, or one with another service proxy
		"172.17.0.1:40000":        "[0.0.0.0/0]",
		"@":                       "[0.0.0.0/0 ::/0]",
	} {
		if _, got := n.peerOf(remote); fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", remote, got, want)
		}
	}
	pods := origin{netip.MustParsePrefix("10.42.1.0/24")}
	for text, want := range map[string]bool{
		"{}": true, "allowed: [10.0.0.0/8]": true, "allowed: [10.42.1.0/25]": false, "allowed: [192.0.2.0/24]": false,
		"denied: [10.42.1.7/32]": false, "denied: [10.42.2.0/24]": true,
	} {
		var access ingressconfig.Access
		if err := yaml.UnmarshalStrict([]byte(text), &access); err != nil || pods.passes(access) != want {
			t.Errorf("%s: want %t, %v", text, want, err)
		}
	}
}

func TestRangesOfPorts(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	restrict := func(allowed, rest string) {
		f.configure("{routes: [{}], ports: [{number: 80, public: 80, tls: false, access: {allowed: [" + allowed + "]}}], " + rest + "}")
	}
	restrict("127.0.0.0/8", "")
	open, responses := f.dial("GET / HTTP/1.1\nHost: h\n\n")
	f.expect(f.read(responses), "200 OK")

	restrict("203.0.113.0/24", "")
	_, err := io.WriteString(open, "GET / HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 203.0.113.7\r\n\r\n")
	f.must(err)
	f.expect(f.read(responses), "403")
	_, responses = f.dial("")
	if got, err := responses.ReadByte(); err != io.EOF {
		t.Errorf("a new connection gets %q, %v", got, err)
	}

	// Behind a trusted proxy, the ranges can be for it or for its clients.
	restrict("203.0.113.0/24", "trustedProxies: [127.0.0.0/8]")
	f.expect(f.ask("GET h/", "X-Forwarded-For: 203.0.113.7"), "200 OK")
	f.expect(f.ask("GET h/", "X-Forwarded-For: 198.51.100.1"), "403")
	restrict("127.0.0.0/8", "trustedProxies: [127.0.0.0/8]")
	_, responses = f.dial("PROXY TCP4 198.51.100.1 192.0.2.1 4711 80\nGET / HTTP/1.1\nHost: h\n\n")
	f.expect(f.read(responses), "200 OK")
}

func TestHiddenClients(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.setEndpoints("proxy", f.plain)
	const routes = `
routes:
- {bindings: [{port: 80, host: lan}], access: {allowed: [127.0.0.0/8, 192.0.2.0/24]}}
- {bindings: [{port: 80, host: most}], access: {denied: [198.51.100.0/24]}}
- {bindings: [{port: 80, host: relay}], rewrite: {host: lan}, backends: [{service: proxy, weight: 1}], requestHeaders: [{name: X-Forwarded-For, remove: true, add: 192.0.2.9}]}
trustedProxies: [127.0.0.0/8]
`
	f.configure(routes + "nodes: [{addresses: [192.0.2.2], byPort: true, pods: [10.42.1.0/24]}]")
	f.expect(f.ask("GET lan/", "X-Forwarded-For: 192.0.2.9"), "200 OK")
	f.expect(f.ask("GET lan/", "X-Forwarded-For: 192.0.2.2"), "403", "10.42.1.0/24")
	f.expect(f.ask("GET most/", "X-Forwarded-For: unknown"), "403")

	// One route leads to another, and claims a client.
	host, _, _ := net.SplitHostPort(f.plain)
	f.configure(routes + "nodes: [{addresses: [" + host + "], byPort: true, pods: [10.42.1.0/24]}]")
	f.expect(f.ask("GET relay/"), "403", "hidden behind")
}

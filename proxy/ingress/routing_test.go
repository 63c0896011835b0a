package ingress

import (
	"encoding/base64"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestHosts(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.configure(`
hosts: [{port: 80, host: "*.empty.test", isolated: true}, {port: 80, host: only-certificate.test}]
routes:
- {}
- {bindings: [{port: 80, host: a.shop.test}], matches: [{path: {type: Prefix, value: /a}}]}
- {bindings: [{port: 80, host: "*.shop.test"}]}
- {source: {kind: HTTPRoute}, bindings: [{port: 80, host: "*.deep.test"}]}
- {source: {kind: HTTPRoute}, bindings: [{port: 80, host: a.deep.test}, {port: 80, host: route.test}], matches: [{path: {type: Exact, value: /a}}]}`)
	for target, want := range map[string]string{
		"other/": "Route: 0", "only-certificate.test/": "Route: 0", "A.Shop.Test.:8080/a": "Route: 1", "a.shop.test/b": "404", "b.shop.test/": "Route: 2",
		"shop.test/": "Route: 0", "c.b.shop.test/": "Route: 0", "c.b.deep.test/": "Route: 3", "a.empty.test/": "404", "[::1]:80/": "Route: 0",
		"a.deep.test/a": "Route: 4", "a.deep.test/b": "Route: 3", "route.test/b": "404",
	} {
		f.expect(f.ask("GET "+target), want)
	}
}

// TestOwnedHosts checks that less specific rules only get a host with an owner if that admits them. All are of the namespace shop.
func TestOwnedHosts(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	const rules = `
owns: [owned.test, shared.test, a.apps.test, "*.wild.test"]
holds: {held.test: 1}
guests: {shared.test: [shop]}
hosts: [{port: 443, stream: {source: {namespace: shop}}}]
routes:
- {}
- {bindings: [{port: 80, host: "*.apps.test"}]}
- {source: {kind: HTTPRoute}, via: infra, matches: [{path: {type: Prefix, value: /via}, rank: 4}]}
`
	f.configure(rules + "namespace: infra")
	for target, want := range map[string]string{
		"other.test/": "Route: 0", "owned.test/": "404", "Owned.Test.:80/": "404", "held.test/": "404", "shared.test/": "Route: 0",
		"a.apps.test/": "404", "b.apps.test/": "Route: 1", "a.wild.test/": "404", "b.a.wild.test/": "404", "owned.test/via": "Route: 2",
	} {
		f.expect(f.ask("GET "+target), want)
	}
	if table := f.table.Load(); table.streamHost(443, "owned.test") != nil || table.streamHost(443, "other.test") == nil {
		t.Error("the stream for all hosts gets an owned one, or not the others")
	}
	f.configure(rules + "namespace: shop")
	f.expect(f.ask("GET owned.test/"), "Route: 0")
	f.configure(rules + "namespace: infra\nports: [{number: 80, public: 80, exclusive: true}]")
	f.expect(f.ask("GET owned.test/"), "Route: 0")
}

func TestPaths(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.configure(`
routes:
- matches: [{path: {type: Prefix, value: /}, rank: 1}]
- matches: [{path: {type: Prefix, value: /admin}, rank: 6}]
- matches: [{path: {type: Exact, value: /admin}, rank: 6}]
- matches: [{path: {type: StringPrefix, value: /img}, rank: 4}]
- matches: [{path: {type: Prefix, value: /admin}, rank: 6, method: POST}]
- matches: [{path: {type: Prefix, value: /}, rank: 1, query: [{name: v, type: Regexp, value: "^[0-9]$"}]}]`)
	for target, want := range map[string][]string{
		"GET h/admin": {"Route: 2"}, "GET h/admin/": {"Route: 1"}, "GET h/administrator": {"Route: 0"}, "GET h/img.png": {"Route: 3"},
		"POST h/admin/x": {"Route: 4"}, "GET h/?v=1": {"Route: 5"}, "GET h/?v=a;b": {"Route: 0", " /?v=a;b "},
		"GET h/a%2Fb//c": {"Route: 0", " /a%2Fb//c "},
		// No spelling reaches /admin through another route.
		"GET h/x/../admin/y": {"Route: 1", " /admin/y "}, "GET h/x/%2e%2e/admin/": {"Route: 1", " /admin/ "}, "GET h/x/..%2Fadmin/y": {"Route: 1", " /admin/y "},
		"GET h//admin/y": {"Route: 1"}, "GET h/%61dmin/y": {"Route: 1"}, "GET h/admin/..%2Fx": {"Route: 0", " /x "}, "GET h/admin/.": {"Route: 1", " /admin/ "},
		"GET h/admin;x": {"Route: 1"}, "GET h/x/..;/admin": {"400"}, `GET h/x\..\admin`: {"400"}, "GET h/a%2Fb|c": {" /a%2Fb%7Cc "},
		"GET h/;x/admin": {"400"}, "GET h/;jsessionid=1": {"Route: 0"}, "GET h/a;x=1/b": {"Route: 0", " /a;x=1/b "},
		"GET h/a%00": {"400"}, "GET h/" + strings.Repeat("a", maxURILength): {"414"},
	} {
		f.expect(f.ask(target), want...)
	}
}

func TestRewritesAndRedirects(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.configure(`
routes:
- {matches: [{path: {type: Prefix, value: /strip}}], rewrite: {host: inner, path: {type: Prefix, value: /}}}
- {matches: [{path: {type: Regexp, value: "^/re(/|$)(.*)"}}], rewrite: {path: {type: Regexp, value: "/x/${2}?of=${2}"}}}
- {matches: [{path: {type: Regexp, value: "^/static(.*)"}}], rewrite: {path: {type: Regexp, value: "/public/${1}"}}}
- {matches: [{path: {type: Prefix, value: /old}}], redirect: {status: 301, port: 8443, scheme: https, path: {type: Prefix, value: /new}}}
- {matches: [{path: {type: Prefix, value: /}}], redirectToHTTPS: true}`)
	for target, want := range map[string]string{
		"h/strip": "GET inner / ", "h/strip/a%2Fb?c": "GET inner /a%2Fb?c ", "h/%73trip/a": "GET inner /a ",
		"h/re/%2F/q": " /x/%2F/q?", "h/%72e/a%20b": " /x/a%20b?", "h/static../admin": "400", "h/static%2e%2e/admin": "400",
		"h/static..;/admin": "400", "h/static..%5cadmin": "400",
		"h/re/a%20b%3F&c?d": " /x/a%20b%3F&c?of=a+b%3F%26c&d ",
		"h:80/old/a?b":      "Location: https://h:8443/new/a?b\n", "[::1]/a?b": "Location: https://[::1]/a?b\n",
		"h/.well-known/acme-challenge/of-cert-manager": "200 OK",
	} {
		f.expect(f.ask("GET "+target), want)
	}
}

func TestClientAddress(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	const routes = "routes: [{access: {denied: [198.51.100.0/24]}}]\n"
	claims := []string{"X-Forwarded-For: 10.1.1.1, 203.0.113.7, 127.0.0.9", "X-Forwarded-Proto: https", "X_Real_IP: 10.1.1.1", "X.Real.IP: 10.1.1.1", "Proxy: x", "Connection: X-Real-Ip"}
	const proxied = "PROXY TCP4 203.0.113.8 192.0.2.1 1234 80\nGET / HTTP/1.1\nHost: h\nX-Forwarded-For: 10.1.1.1\n\n"

	f.configure(routes)
	f.expect(f.ask("GET h/", claims...), `"X-Forwarded-For":["127.0.0.1"]`, `"X-Real-Ip":["127.0.0.1"]`, `"X-Forwarded-Proto":["http"]`, "!10.1.1.1", `!"Proxy"`)
	_, responses := f.dial(proxied)
	f.expect(f.read(responses), "400")

	f.configure(routes + "trustedProxies: [127.0.0.0/8]")
	f.expect(f.ask("GET h/", claims...), `"X-Real-Ip":["203.0.113.7"]`, `127.0.0.9, 127.0.0.1"]`, `"X-Forwarded-Port":["443"]`, "!X_")
	f.expect(f.ask("GET h/", "X-Forwarded-For: 198.51.100.1"), "403")
	f.expect(f.ask("GET h/", "X-Forwarded-For: 198.51.100.1:4711"), "403")
	f.expect(f.ask("GET h/", "X-Forwarded-Proto: WSS, http"), `"X-Forwarded-Proto":["https"]`)
	_, responses = f.dial(proxied)
	f.expect(f.read(responses), `"X-Forwarded-For":["203.0.113.8"]`)

	f.configure("{routes: [{access: {allowed: [127.0.0.0/8]}}], trustedProxies: [127.0.0.0/8]}")
	f.expect(f.ask("GET h/", "X-Forwarded-For: unknown"), "403")
}

func TestBasicAuth(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	// From openssl passwd -apr1 -salt salt secret, and a line without a hash.
	f.configure(`routes: [{basicAuth: {realm: shop, users: "ann:$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0\nbob:plain"}, cors: {origins: ["https://*.shop.test"], methods: [PUT]}}]`)
	as := func(credentials string) string {
		return f.ask("GET h/", "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)))
	}
	f.expect(f.ask("GET h/"), "401", `Www-Authenticate: Basic realm="shop"`)
	for range 2 { // the second time from the cache
		f.expect(as("ann:secret"), "200")
		f.expect(as("ann:wrong"), "401")
		f.expect(as("bob:plain"), "401")
	}
	f.expect(f.ask("OPTIONS h/", "Origin: https://a.shop.test", "Access-Control-Request-Method: PUT"), "204", "Allow-Origin: https://a.shop.test", "Allow-Methods: PUT")
	f.expect(f.ask("OPTIONS h/", "Origin: https://evilshop.test", "Access-Control-Request-Method: PUT"), "204", "!Allow-Origin")
}

func TestChallenge(t *testing.T) {
	f := newFixture(t)
	f.configure(`{challenges: [{host: shop.test, path: /.well-known/acme-challenge/t, response: t.key}], routes: [{access: {allowed: [10.0.0.0/8]}}]}`)
	f.expect(f.ask("GET shop.test/.well-known/acme-challenge/t"), "200", "t.key")
	f.expect(f.ask("GET other.test/.well-known/acme-challenge/t"), "403")
}

func TestSlots(t *testing.T) {
	s := newSlots(100)
	fill := func(client func(n int) netip.Addr, namespace string) (n int) {
		for s.take(client(n), namespace) {
			n++
		}
		return n
	}
	oneNetwork := func(n int) netip.Addr { return netip.AddrFrom16([16]byte{0x20, 15: byte(n)}) }
	many := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }
	if a, b, c := fill(oneNetwork, "shop"), fill(many, "shop"), fill(many, "other"); a != 20 || b != 30 || c != 25 {
		t.Errorf("one client gets %d slots, further ones get %d, and another namespace %d", a, b, c)
	}
}

// TestCostlyRegexps checks that only costly requests wait for their turn.
func TestCostlyRegexps(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.configure(`routes: [{matches: [{path: {type: Regexp, value: "^/(.*a){15}b"}}]}]`)
	long := "/" + strings.Repeat("a", 8000) + "b"
	f.matching <- struct{}{} // another request's turn
	f.expect(f.ask("GET h/"+strings.Repeat("a", 100)+"b"), "200 OK")

	conn, responses := f.dial("GET " + long + " HTTP/1.1\nHost: h\n\n")
	f.must(conn.(*net.TCPConn).CloseWrite())
	if rest, err := io.ReadAll(responses); err != nil || len(rest) > 0 {
		t.Errorf("a client that has left before its turn got %.40q, %v", rest, err)
	}
	<-f.matching
	f.expect(f.ask("GET h"+long), "200 OK")
}

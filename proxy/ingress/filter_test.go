package ingress

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"skiff/internal/protocol/ingressconfig"
)

// newAuthFixture has the service auth, which responds with the status in the header Answer, and describes its request in the body.
func newAuthFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.setEndpoints("auth", f.backend(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusFound
		_, _ = fmt.Sscan(r.Header.Get("Answer"), &status) // or the default
		w.Header()["Set-Cookie"] = []string{"session=new", "other=1"}
		w.Header().Set("X-User", "ann")
		w.Header().Set("X-Role", "cook")
		w.Header().Set("Location", "https://login.test/")
		w.WriteHeader(status)
		echo(w, r)
	}))
	return f
}

func authFilter(protocol, more string) string {
	return `{forwardAuth: {protocol: ` + protocol + `, backend: {service: auth}, host: auth.test, uri: "/verify?for=${escape:url}", method: GET,
		identity: [{name: X-User, value: "${response:X-User}"}, {name: X-Groups, value: "${response:X-Groups}"}], ` + more + `}}`
}

func TestForwardAuthDecides(t *testing.T) {
	f := newAuthFixture(t)
	for protocol, outcomes := range map[string]map[int]string{
		"nginx":   {200: "200 OK", 202: "200 OK", 302: "503", 401: "401", 403: "403", 404: "503", 500: "503"},
		"traefik": {200: "200 OK", 202: "200 OK", 302: "302 Found", 401: "401", 404: "404", 500: "500"},
		"envoy":   {200: "200 OK", 202: "202", 302: "302 Found", 403: "403"},
	} {
		f.configure(`routes: [{filters: [` + authFilter(protocol, "") + `]}]`)
		for answer, want := range outcomes {
			got := f.ask("GET h/private", fmt.Sprint("Answer: ", answer))
			if !strings.HasPrefix(got, want) || strings.Contains(got, "GET h /private") != (want == "200 OK") {
				t.Errorf("%s, %d: want %s, got %s", protocol, answer, want, got)
			}
		}
	}
}

func TestForwardAuthFailsClosed(t *testing.T) {
	f := newAuthFixture(t)
	f.configure(`routes: [{filters: [` + authFilter("traefik", "") + `]}]`)
	f.setEndpoints("auth")
	f.expect(f.ask("GET h/"), "503", "the authentication service /auth has no ready endpoints")
	for _, address := range []string{refusing, f.backend(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })} {
		f.endpoints.retain([]string{"/web"}) // or it would wait for a rollout
		f.setEndpoints("auth", address)
		f.expect(f.ask("GET h/"), "503", "does not respond")
	}
}

// TestClientsCannotDescribeThemselves checks what the service and the backend get of a client's lies.
func TestClientsCannotDescribeThemselves(t *testing.T) {
	f := newAuthFixture(t)
	f.configure(`routes:
- {filters: [` + authFilter("traefik", "identityPattern: ^X-R, cookies: [session]") + `]}
- {matches: [{path: {type: Prefix, value: /api}, rank: 4}]}`)
	lies := []string{
		"X-User: forged", "X_User: forged", "x.groups: forged", "X-Groups: forged", "Remote-User: forged", "X-Auth-Request-Email: forged", "Connection: X-User, X-Forwarded-Uri",
	}
	f.expect(f.ask("POST h/", append(lies, "Answer: 200", "X-Rank: forged")...), `"X-User":["ann"]`, `"X-Role":["cook"]`, "!forged", "Set-Cookie: session=new", "!other=1")
	f.expect(f.ask("GET h/api", append(lies, "Authorization: Bearer token")...), "200 OK", "!forged", "Bearer token")
	f.expect(f.ask("DELETE H.:8080/a/../b?c", "X-Forwarded-Uri: /forged", "X-Original-URL: forged", "X_Original_Method: forged", "X-Forwarded-Host: forged", "Forwarded: host=forged"),
		"302 Found", "Location: https://login.test/", "other=1", "GET auth.test /verify?for=http%3A%2F%2Fh%3A8080%2Fb%3Fc", "!forged",
		`"X-Forwarded-Uri":["/b?c"]`, `"X-Forwarded-Method":["DELETE"]`, `"X-Forwarded-Host":["h:8080"]`, `"X-Original-Url":["http://h:8080/b?c"]`)
}

func TestForwardAuthOptions(t *testing.T) {
	f := newAuthFixture(t)
	f.configure(`routes: [{filters: [` + authFilter("nginx", `signIn: "https://${host}/start?rd=${escape:uri}&u=${response:X-User}"`) + `]}]`)
	f.expect(f.ask("GET h/a?b", "Answer: 401"), "302 Found", "Location: https://h/start?rd=%2Fa%3Fb&u=ann", "session=new")
	f.configure(`routes: [{filters: [` + authFilter("traefik", `page: {backend: {service: web}, host: "${host}", uri: "/page/${status}", statuses: [[401, 403]], rewrites: {401: 302}}`) + `]}]`)
	f.expect(f.ask("POST h/a", "Answer: 401"), "302 Found", "GET h /page/401")
	f.expect(f.ask("POST h/a", "Answer: 403"), "403 Forbidden", "GET h /page/403")
	f.configure(`routes: [{filters: [` + authFilter("envoy", "maxBody: 4, onlyHeaders: [Answer]") + `]}]`)
	f.expect(f.ask("POST h/", "Answer: 403", "Cookie: secret", "Content-Length: 4", "", "data"), "403", "\ndata", "!secret")
	f.expect(f.ask("POST h/", "Answer: 200", "Content-Length: 4", "", "data"), "POST h /", "\ndata", "!X-Role")
	f.expect(f.ask("POST h/", "Answer: 200", "Content-Length: 5", "", "large"), "413")
}

func TestFilters(t *testing.T) {
	f := newAuthFixture(t)
	const strip, users = `{path: {pattern: "^(?:/app)", header: X-Forwarded-Prefix}}`, `users: "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="`
	for _, c := range []struct {
		filters, request string
		want             []string
	}{
		{strip, "GET h/app/a%2Fb?c", []string{"GET h /a%2Fb?c", `"X-Forwarded-Prefix":["/app"]`}},
		{strip, "GET h/%61pp", []string{"GET h / "}},
		{strip, "GET h/app../secret", []string{"400"}},
		{strip + `, {path: {pattern: "^/", replacement: /v2/}}`, "GET h/app/a", []string{"GET h /v2/a "}},
		{strip + ", " + authFilter("traefik", ""), "GET h/app/a", []string{`"X-Forwarded-Uri":["/a"]`}},
		{`{redirect: {scheme: https, permanent: true}}, ` + authFilter("traefik", ""), "POST h/a?b", []string{"308", "Location: https://h/a?b"}},
		{`{redirect: {scheme: https, port: 8443}}`, "GET h/", []string{"302", "Location: https://h:8443/"}},
		{`{redirect: {scheme: https}}`, "GET h/.well-known/acme-challenge/x", []string{"200 OK"}},
		{`{redirect: {pattern: "^http://www\\.(.*)", replacement: "https://${1}", permanent: true}}`, "GET www.h/a?b", []string{"301", "Location: https://h/a?b"}},
		{`{redirect: {pattern: "/admin/$", replacement: /}}`, "GET h/other", []string{"200 OK"}},
		{`{access: {allowed: [10.0.0.0/8]}}`, "GET h/", []string{"403"}},
		{`{except: [127.0.0.0/8], basicAuth: {` + users + `}}`, "GET h/", []string{"200 OK"}},
		{`{except: [10.0.0.0/8], basicAuth: {` + users + `}}`, "GET h/", []string{"401"}},
		{`{basicAuth: {userHeader: X-User, removeHeader: true, ` + users + `}}`, "GET h/\nAuthorization: Basic YW5uOnBhc3N3b3Jk\nX_User: root", []string{`"X-User":["ann"]`, "!Authorization", "!root"}},
		{`{requestHeaders: [{name: X-Forwarded-Proto, remove: true, add: https}]}`, "GET h/", []string{`"X-Forwarded-Proto":["https"]`}},
	} {
		f.configure(`routes: [{filters: [` + c.filters + `]}]`)
		lines := strings.Split(c.request, "\n")
		f.expect(f.ask(lines[0], lines[1:]...), c.want...)
	}
}

// TestTrustedProxiesOfRoutes checks that one class's proxy cannot name the clients of another one.
func TestTrustedProxiesOfRoutes(t *testing.T) {
	f := newAuthFixture(t)
	f.configure(`routes:
- {bindings: [{port: 80, host: outer}], trustedProxies: [127.0.0.0/8], access: {allowed: [10.0.0.0/8]}}
- {bindings: [{port: 80, host: inner}], access: {allowed: [10.0.0.0/8]}}
- {bindings: [{port: 80, host: both}], trustedProxies: [127.0.0.0/8], matches: [{path: {type: Prefix, value: /}, rank: 2, clients: {allowed: [127.0.0.0/8]}}]}
- {bindings: [{port: 80, host: both}], matches: [{path: {type: Prefix, value: /}, headers: [{name: ":path", type: StringPrefix, value: /api, not: true}]}]}`)
	f.expect(f.ask("GET outer/", "X-Forwarded-For: 10.1.1.1"), "200 OK")
	f.expect(f.ask("GET inner/", "X-Forwarded-For: 10.1.1.1"), "403")
	f.expect(f.ask("GET both/"), "Route: 2")
	f.expect(f.ask("GET both/", "X-Forwarded-For: 10.1.1.1"), "Route: 3")
	f.expect(f.ask("GET both/api", "X-Forwarded-For: 10.1.1.1"), "404")
}

// TestPriorities checks that the rule of an IngressRoute gets the requests that it would in Traefik.
func TestPriorities(t *testing.T) {
	f := newAuthFixture(t)
	const h, traefik = `bindings: [{port: 80, host: h}]`, `source: {kind: IngressRoute}`
	f.configure(`routes:
- {` + h + `, matches: [{path: {type: Prefix, value: /}, rank: 1}, {path: {type: Exact, value: /a}, rank: 2}, {path: {type: Exact, value: /b}, rank: 2}]}
- {` + h + `, ` + traefik + `, matches: [{path: {type: StringPrefix, value: /a}, rank: 900}, {path: {type: StringPrefix, value: /b}, rank: 1}]}
- {` + traefik + `, matches: [{path: {type: StringPrefix, value: /metrics}, rank: 900}, {path: {type: StringPrefix, value: /low}, rank: 1}]}
- {` + h + `, ` + traefik + `, matches: [{path: {type: StringPrefix, value: /}, rank: 5, query: [{name: do, type: Exact, value: admin}]}]}`)
	for request, route := range map[string]string{"/a": "1", "/b": "0", "/metrics": "2", "/low": "0", "/?do=x&do=admin": "3"} {
		f.expect(f.ask("GET h"+request), "Route: "+route)
	}
	hosts := f.table.Load().hosts
	anyHost := hosts[ingressconfig.Binding{Port: 80}].matches[0].route
	own := anyHost.Source.Namespace
	anyHost.Source.Namespace = "other"
	f.expect(f.ask("GET h/metrics"), "Route: 0")
	anyHost.Source.Namespace, anyHost.AllHosts = own, true
	for _, m := range hosts[ingressconfig.Binding{Port: 80, Host: "h"}].matches {
		m.route.Source.Namespace = "other"
	}
	f.expect(f.ask("GET h/metrics"), "Route: 2")
}

// TestClosedAuthentication checks the routes beside one whose service is missing.
func TestClosedAuthentication(t *testing.T) {
	f := newAuthFixture(t)
	const open = `{matches: [{path: {type: Prefix, value: /api}, rank: 4}]}`
	f.configure(`routes: [{error: {status: 503, message: closed}, filters: [` + authFilter("traefik", "") + `]}, ` + open + `]`)
	f.expect(f.ask("GET h/"), "503", "closed")
	f.expect(f.ask("GET h/api", "X-User: forged"), "200 OK", "!forged")
	f.configure(`routes: [` + open + `]`)
	f.expect(f.ask("GET h/api", "Remote_User: forged", "X-Forwarded-Uri: forged"), "200 OK", "!forged")
}

func TestTemplatesAreBounded(t *testing.T) {
	f := newAuthFixture(t)
	f.configure(`routes: [{filters: [` + authFilter("nginx", `set: [{name: B, value: "`+strings.Repeat("${request:A}", 9)+`"}]`) + `]}]`)
	f.expect(f.ask("GET h/", "Answer: 200", "A: "+strings.Repeat("x", 20<<10)), "431")
}

func TestExternalBackend(t *testing.T) {
	f := newFixture(t)
	at := netip.MustParseAddrPort(f.backend(echo))
	f.configure(fmt.Sprintf(`routes: [{backends: [{service: nas, weight: 1, external: {name: nas.lan, addresses: [%s], port: %d}}]}]`, at.Addr(), at.Port()))
	f.expect(f.ask("GET h/"), "200 OK", "at "+at.String())
}

func TestRateLimit(t *testing.T) {
	f := newAuthFixture(t)
	const config = `routes: [{filters: [{rateLimit: {interval: 3600000000000, burst: 2, header: X-Key}}]}]`
	f.configure(config)
	f.expect(f.ask("GET h/")+f.ask("GET h/"), "!429 Too")
	f.configure(config)
	f.expect(f.ask("GET h/"), "429 Too", "Retry-After: ")
	f.expect(f.ask("GET h/", "X-Key: other"), "200 OK")
	f.configure(`routes: [{filters: [{rateLimit: {interval: 3600000000000, burst: 1, header: X-Real-Ip}}]}]`)
	f.expect(f.ask("GET h/", "X-Real-Ip: a")+f.ask("GET h/", "X-Real-Ip: b"), "429 Too")

	synctest.Test(t, func(t *testing.T) {
		var r rates
		key := func(namespace string, client int) rateKey {
			return rateKey{source: ingressconfig.Source{Namespace: namespace}, limit: ingressconfig.RateLimit{Interval: time.Second, Burst: 3}, header: fmt.Sprint(client)}
		}
		passed := 0
		for range 1000 {
			if r.take(key("shop", 0)) == 0 {
				passed++
			}
			for range 50 { // a flood of other clients
				r.take(key("shop", int(time.Now().UnixNano())))
				time.Sleep(200 * time.Microsecond)
			}
		}
		if passed < 12 || passed > 14 {
			t.Errorf("%d requests have passed in ten seconds", passed)
		}
		time.Sleep(time.Minute)
		if r.forgetIdle(); len(r.namespaces) > 0 {
			t.Error("idle buckets are kept")
		}
	})
}

// TestUploadWindow checks that a client may send what a link of 500 Mbit/s and 50 ms holds, without waiting for the proxy.
func TestUploadWindow(t *testing.T) {
	const inFlight = 500_000_000 / 8 / 20
	if window := uploadWindow(800); window-spareWindow < inFlight { // a box with 256 MB
		t.Errorf("the window of a small box has %d bytes", window)
	}
	f := newFixture(t)
	f.configure(`routes: [{}]`)
	conn, responses := f.dial("")
	_, err := io.WriteString(conn, http2.ClientPreface)
	f.must(err)
	frames := http2.NewFramer(conn, responses)
	f.must(frames.WriteSettings())
	var stream, connection uint32
	for connection == 0 {
		frame, err := frames.ReadFrame()
		f.must(err)
		if settings, ok := frame.(*http2.SettingsFrame); ok && !settings.IsAck() {
			stream, _ = settings.Value(http2.SettingInitialWindowSize)
		} else if update, ok := frame.(*http2.WindowUpdateFrame); ok {
			connection = update.Increment
		}
	}
	if stream < inFlight || connection < inFlight {
		t.Errorf("the windows have %d and %d bytes", stream, connection)
	}
}

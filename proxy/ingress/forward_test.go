package ingress

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	certutil "k8s.io/client-go/util/cert"

	"skiff/internal/protocol/ingressconfig"
)

// refusing is an address at which nothing listens.
const refusing = "127.0.0.1:1"

func TestFailures(t *testing.T) {
	f := newFixture(t)
	f.configure(`routes: [{}]`)
	f.expect(f.ask("GET h/"), "503", "Ingress shop/route0: the service /web has no ready endpoints.")
	f.setEndpoints("web", refusing)
	f.expect(f.ask("GET h/"), "502", "does not accept connections")
	f.setEndpoints("web", f.backend(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	for _, timeouts := range []string{"{response: 1000000}", "{request: 1000000}"} {
		f.configure(`routes: [{timeouts: ` + timeouts + `}]`)
		f.expect(f.ask("GET h/"), "504")
	}
	f.configure(`routes: [{backends: [{service: web, weight: 0}, {weight: 1, error: {status: 503, message: it is missing}}]}]`)
	f.expect(f.ask("GET h/"), "503", "it is missing")
}

// TestRetries checks that a request only goes to a second endpoint if that does no harm.
func TestRetries(t *testing.T) {
	f := newFixture(t)
	f.configure(`routes: [{}]`)
	good, dying := f.backend(echo), f.backend(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	post := func() string { return f.ask("POST h/", "Content-Length: 4", "", "data") }
	f.setEndpoints("web", good, refusing)
	f.expect(post()+post(), "\ndata", "!502 Bad")
	f.setEndpoints("web", good, dying)
	f.expect(f.ask("GET h/")+f.ask("GET h/"), "!502 Bad")
	f.expect(post()+post(), "502 Bad", "\ndata")
}

// TestRetryDuringRollout checks that a request whose only endpoint stops gets to the next one, of which the node learns later.
func TestRetryDuringRollout(t *testing.T) {
	f := newFixture(t)
	f.configure(`routes: [{}]`)
	next := f.backend(echo)
	f.setEndpoints("web", f.backend(func(http.ResponseWriter, *http.Request) {
		f.setEndpoints("web", next)
		panic(http.ErrAbortHandler)
	}))
	f.expect(f.ask("GET h/"), "200 OK", "at "+next)

	synctest.Test(t, func(t *testing.T) {
		c := newEndpointCache()
		c.set("/web", slicesOf("web", "10.0.0.1:80", "10.0.0.2:80"))
		c.set("/web", slicesOf("web", "10.0.0.2:80"))
		time.AfterFunc(catchUpTime/2, func() { c.set("/web", slicesOf("web", "10.0.0.2:80", "10.0.0.3:80")) })
		attempts := func() (tried []string, took time.Duration) {
			begin := time.Now()
			for e := range c.attempts(t.Context(), &ingressconfig.Backend{Service: "web"}, "") {
				tried = append(tried, e.address)
			}
			return tried, time.Since(begin)
		}
		if tried, took := attempts(); !slices.Equal(tried, []string{"10.0.0.2:80", "10.0.0.3:80"}) || took != catchUpTime {
			t.Errorf("during a rollout, it tries %v in %s", tried, took)
		}
		time.Sleep(rolloutPause)
		if tried, took := attempts(); len(tried) != 2 || took != 0 {
			t.Errorf("afterwards, it tries %v in %s", tried, took)
		}
	})
}

func TestAffinity(t *testing.T) {
	f := newFixture(t)
	f.configure(`routes: [{affinity: {cookie: route}}]`)
	f.setEndpoints("web", f.backend(echo), f.backend(echo))
	found := regexp.MustCompile(`(?s)Set-Cookie: (route=\w+);.* (at \S+)`).FindStringSubmatch(f.ask("GET h/"))
	for range 3 {
		f.expect(f.ask("GET h/", "Cookie: "+found[1]), found[2], "!Set-Cookie")
	}
	f.setEndpoints("web", f.backend(echo))
	f.expect(f.ask("GET h/", "Cookie: "+found[1]), "200", "Set-Cookie")
}

func TestHostileRequests(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.configure(`routes: [{maxBodySize: 10}]`)
	const smuggled = "GET /smuggled HTTP/1.1\nHost: h\n\n"
	for request, want := range map[string]string{
		"POST / HTTP/1.1\nHost: h\nContent-Length: 40\nTransfer-Encoding: chunked\n\n0\n\n": "200",
		"POST / HTTP/1.0\nHost: h\nConnection: keep-alive\nTransfer-Encoding: chunked\n\n":  "200",
		"POST / HTTP/1.1\nHost: h\nContent-Length: 0\nContent-Length: 5\n\n":                "400",
		"POST / HTTP/1.1\nHost: h\nTransfer-Encoding: xchunked\n\n":                         "501",
		"POST / HTTP/1.1\nHost: h\nTransfer-Encoding: chunked\n\nzz\n":                      "400",
		"POST / HTTP/1.1\nHost: h\nTransfer-Encoding: chunked\n\nb\n01234567890\n0\n\n":     "413",
		"POST / HTTP/1.1\nHost: h\nContent-Length: 1000000000\n\n":                          "413",
		"GET / HTTP/1.1\nHost: h\nHost: other\n\n":                                          "400",
		"GET / HTTP/1.1\nHost: h\nX: " + strings.Repeat("x", 2*maxHeaderBytes) + "\n\n":     "431",
	} {
		_, responses := f.dial(request + smuggled)
		f.expect(f.read(responses)[:3], want)
		rest, _ := io.ReadAll(responses) // the connection may be reset
		f.expect(string(rest), "!HTTP")
	}
	f.expect(f.ask("GET h/", "Connection: Upgrade", "Upgrade: websocket, H2C"), "200", "!Upgrade")
	_, responses := f.dial("CONNECT example.com:443 HTTP/1.1\nHost: example.com:443\n\n")
	f.expect(f.read(responses), "405")
}

// TestUpload checks that the backend gets the beginning of a body before the client has sent the rest.
func TestUpload(t *testing.T) {
	f, begun := newFixture(t), make(chan struct{})
	f.setEndpoints("web", f.backend(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.CopyN(io.Discard, r.Body, 1<<20)
		close(begun)
		n, _ := io.Copy(io.Discard, r.Body)
		w.Header()["Content-Type"] = nil
		fmt.Fprint(w, "<html>rest: ", n)
	}))
	f.configure(`routes: [{}]`)
	half := strings.Repeat("x", 2<<20)
	conn, responses := f.dial(fmt.Sprintf("PUT / HTTP/1.1\nHost: h\nContent-Length: %d\n\n%s", 2*len(half), half))
	<-begun
	_, err := io.WriteString(conn, half)
	f.must(err)
	f.expect(f.read(responses), fmt.Sprint("rest: ", 3<<20), "!Content-Type")
}

func TestWebSocket(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(conn, conn)
	}))
	f.configure(`routes: [{}]`)
	conn, responses := f.dial("GET / HTTP/1.1\nHost: h\nConnection: Upgrade\nUpgrade: websocket\n\n")
	f.expect(f.read(responses), "101")
	f.configure(`routes: []`) // does not affect open connections
	fmt.Fprintln(conn, "ping")
	line, _ := responses.ReadString('\n')
	f.expect(line, "ping")
}

// TestGRPC checks what gRPC needs of HTTP/2: both directions at once, and trailers.
func TestGRPC(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(func(w http.ResponseWriter, r *http.Request) {
		for lines := bufio.NewScanner(r.Body); http.NewResponseController(w).Flush() == nil && lines.Scan(); {
			fmt.Fprintln(w, r.Proto, r.Header.Get("Te"), lines.Text())
		}
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}))
	f.configure(`routes: [{backends: [{service: web, weight: 1, protocol: h2c}]}]`)
	transport := &http.Transport{Protocols: &http.Protocols{}, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	for _, url := range []string{"https://" + f.secure, "http://" + f.plain} {
		body, send := io.Pipe()
		req, _ := http.NewRequest(http.MethodPost, url, body)
		req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
		resp, err := transport.RoundTrip(req)
		f.must(err)
		replies := bufio.NewScanner(resp.Body)
		for _, message := range []string{"one", "two"} {
			fmt.Fprintln(send, message)
			replies.Scan()
			f.expect(replies.Text(), "HTTP/2.0 trailers "+message)
		}
		if send.Close(); replies.Scan() || resp.Trailer.Get("Grpc-Status") != "0" {
			t.Errorf("%s: the trailers are %v", url, resp.Trailer)
		}
		resp.Body.Close()
	}
}

func TestTLS(t *testing.T) {
	f := newFixture(t)
	setCertificates := func(hosts map[string]string) {
		f.certificates = nil
		for name, host := range hosts {
			chain, key, err := certutil.GenerateSelfSignedCertKey(host, nil, nil)
			f.must(err)
			f.certificates = append(f.certificates, &corev1.Secret{Name: name, Data: map[string][]byte{"tls.crt": chain, "tls.key": key}})
		}
		f.configure(`
hosts:
- {port: 443, host: shop.test, certificates: [exact]}
- {port: 443, host: "*.shop.test", certificates: [wildcard]}
- {port: 443, host: "*.through.test", stream: {backends: [{service: secure, weight: 1}]}}
- {port: 443, host: plain.test, certificates: [exact], stream: {terminate: true, backends: [{service: web, weight: 1}]}}
routes: [{}, {bindings: [{port: 443, host: own.through.test}]}]`)
	}
	secure := httptest.NewTLSServer(http.HandlerFunc(echo))
	defer secure.Close()
	f.setEndpoints("secure", secure.Listener.Addr().String())
	f.setEndpoints("web", f.backend(echo))
	get := func(name string) string {
		conn, err := tls.DialWithDialer(&net.Dialer{}, "tcp", f.secure, &tls.Config{ServerName: name, InsecureSkipVerify: true})
		f.must(err)
		defer conn.Close()
		fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", name)
		return fmt.Sprint(conn.ConnectionState().PeerCertificates[0].DNSNames, f.read(bufio.NewReader(conn)))
	}
	setCertificates(map[string]string{"exact": "first", "wildcard": "wildcard"})
	f.expect(get("Shop.test"), "[first]", `"X-Forwarded-Proto":["https"]`)
	f.expect(get("a.shop.test"), "[wildcard]")
	f.expect(get("other.test"), "[ingress.invalid]", "200")
	f.expect(get("a.through.test"), "[example.com", "200", "!X-Forwarded")
	f.expect(get("own.through.test"), "[ingress.invalid]", "Route: 1")
	f.expect(get("plain.test"), "[first]", "200", "!X-Forwarded")
	setCertificates(map[string]string{"exact": "second"})
	f.expect(get("shop.test"), "[second]")
}

func TestMirror(t *testing.T) {
	f, mirrored := newFixture(t), make(chan string)
	f.setEndpoints("web", f.backend(echo))
	f.setEndpoints("mirror", f.backend(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mirrored <- string(body)
	}))
	f.configure(`routes: [{mirrors: [{fraction: 1, backend: {service: mirror}}]}]`)
	f.expect(f.ask("POST h/", "Content-Length: 4", "", "data"), "\ndata") // although the mirror has not responded
	f.expect(<-mirrored, "data")
}

// TestLargeHeadsOfMirrors checks that nothing large is held for a copy, for which no client is charged.
func TestLargeHeadsOfMirrors(t *testing.T) {
	f, from := newFixture(t), make(chan string, 3)
	f.setEndpoints("web", f.backend(echo))
	f.setEndpoints("mirror", f.backend(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Large", strings.Repeat("l", usualResponseHead))
		from <- r.RemoteAddr
	}))
	f.configure(`routes: [{mirrors: [{fraction: 1, backend: {service: mirror}}]}]`)
	for _, header := range []string{"Small: s", "Small: s", "Large: " + strings.Repeat("l,", 1000)} {
		f.expect(f.ask("GET h/", header), "200 OK")
		f.awaitIdle()
	}
	if len(from) != 2 {
		t.Errorf("%d requests were mirrored, want the 2 small ones", len(from))
	} else if first := <-from; first == <-from {
		t.Error("the connection was used again, so the large response was read")
	}
}

// TestEarlyResponse checks that a backend that has begun to respond still gets the rest of the body.
func TestEarlyResponse(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_, _ = control.EnableFullDuplex(), control.Flush()
		_, _ = io.Copy(w, r.Body)
	}))
	f.configure(`routes: [{}]`)
	conn, responses := f.dial("POST / HTTP/1.1\nHost: h\nTransfer-Encoding: chunked\n\n5\nfirst\n")
	_, err := responses.Peek(1)
	f.must(err)
	fmt.Fprint(conn, "6\r\nsecond\r\n0\r\n\r\n")
	f.expect(f.read(responses), "firstsecond")
}

// TestNTLM checks that a connection to a backend on which a client has authenticated stays with that client.
func TestNTLM(t *testing.T) {
	f := newFixture(t)
	from := func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "<%s>", r.RemoteAddr) }
	f.setEndpoints("web", f.backend(from), f.backend(from))
	f.configure(`routes: [{}]`)
	_, responses := f.dial("GET / HTTP/1.1\nHost: h\nAuthorization: NTLM ann\n\nGET / HTTP/1.1\nHost: h\n\n")
	anns := regexp.MustCompile("<.*>").FindString(f.read(responses))
	f.expect(f.read(responses), anns)
	f.expect(f.ask("GET h/")+f.ask("GET h/"), "200", "!"+anns)
}

func TestForgedEndpoints(t *testing.T) {
	cfg := newFixture(t).cfg
	cfg.NodeName, cfg.ServiceCIDRs = "box", []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}
	isForged := forgeryCheck(cfg)
	for text, want := range map[string]bool{"other 10.42.1.5": false, "other 127.0.0.1": true, "other 10.43.0.1": true, "box 127.0.0.1": false} {
		if node, address, _ := strings.Cut(text, " "); isForged(&discoveryv1.Endpoint{NodeName: &node, Addresses: []string{address}}) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}

package aggregator_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/pki"
)

const (
	toys      = `{"name":"toys","singularName":"toy","namespaced":true,"kind":"Toy","verbs":["get","list","watch","delete"]}`
	toysPath  = "/apis/example.com/v1/namespaces/shop/toys"
	toysAPI   = apiServicesPath + "/v1.example.com"
	toysGroup = "example.com/v1"
)

// installToys installs a server whose handler gets all requests for toys.
func (c *cluster) installToys(h http.HandlerFunc) (stop func()) {
	c.Helper()
	mux := http.NewServeMux()
	mux.Handle("/apis/example.com/v1/", h)
	return c.install(toysGroup, "toys", toys, mux)
}

// echo describes the request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s %q from %s\n", r.Method, r.URL.RequestURI(), body, r.TLS.PeerCertificates[0].Subject.CommonName)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		fmt.Fprintln(w, name, r.Header[name])
	}
}

// TestIdentity checks that the server learns who the client is, whatever the client claims, and never
// sees its credentials.
func TestIdentity(t *testing.T) {
	run(t, func(c *cluster) {
		c.installToys(echo)
		got := c.do("POST", toysPath+"?b=1&a=2&c;d=3", "doll", "Audit-Id", "42", "X-Remote-Group", "system:masters", "X-Remote-Uid", "0",
			"X-Remote-Extra-Scopes", "all", "X_Remote_User", "root", "X-Forwarded-For", "192.0.2.1", "Connection", "X-Remote-User")
		c.expect(got, `200 POST `+toysPath+`?a=2&b=1 "doll" from front-proxy-client`, "Audit-Id [42]",
			"X-Remote-User [alice]", "X-Remote-Uid [7]", "X-Remote-Group [staff system:authenticated]", "X-Remote-Extra-Example.com%2fteam [red]")
		for _, secret := range []string{"Authorization", "Scopes", "root", "192.0.2.1"} {
			if strings.Contains(got, secret) {
				c.Errorf("the server got %s: %s", secret, got)
			}
		}
		got = c.do("GET", toysPath, "", "Impersonate-User", "bob")
		if c.expect(got, "X-Remote-User [bob]", "X-Remote-Group [system:authenticated]"); strings.Contains(got, "Impersonate") {
			c.Errorf("the server would impersonate again: %s", got)
		}
		c.expect(c.do("GET", toysPath, "", "Sec-Websocket-Protocol", "chat, base64url.bearer.authorization.k8s.io.YQ"), "Sec-Websocket-Protocol [chat]")
		c.expect(c.do("GET", toysPath, "", "Authorization", "Bearer mallory"), "403 ")
		c.expect(c.do("GET", toysPath, "", "Authorization", ""), "401 ")
		// A client that is still sending when the server hangs up may not see the response.
		c.expect(c.do("PUT", toysPath+"/big", strings.Repeat("x", 3<<20+1), "Expect", "100-continue"), "413 ")
	})
}

// TestRenewedCertificate checks that a connection that stays in use is replaced with the certificate.
func TestRenewedCertificate(t *testing.T) {
	run(t, func(c *cluster) {
		c.installToys(echo)
		c.expect(c.do("GET", toysPath, ""), "from front-proxy-client")
		next := pki.Identity{Name: "next", Role: pki.FrontProxyRole, CommonName: "next"}
		c.frontProxy.Store(must(must(c.pki.Certificate(next)).Get()))
		c.expect(c.do("GET", toysPath, ""), "from next")
	})
}

func TestRedirect(t *testing.T) {
	run(t, func(c *cluster) {
		c.installToys(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "https://elsewhere/", http.StatusFound)
		})
		c.expect(c.do("GET", toysPath, ""), "502 the backend attempted to redirect this request, which is not permitted")
	})
}

// TestWatch checks that events arrive at once, and that a watch lasts until one of the servers or the
// APIService goes away.
func TestWatch(t *testing.T) {
	for name, end := range map[string]func(c *cluster, stop func()){
		"API server stops":        func(c *cluster, _ func()) { c.api.Shutdown() },
		"aggregated server stops": func(_ *cluster, stop func()) { stop() },
		"APIService is deleted":   func(c *cluster, _ func()) { c.delete(toysAPI) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				stop := c.installToys(func(w http.ResponseWriter, r *http.Request) {
					for _, event := range []string{"first", "second"} {
						fmt.Fprintln(w, event)
						w.(http.Flusher).Flush()
						time.Sleep(10 * time.Minute)
					}
					hang(w, r)
				})
				resp := must(c.open("GET", toysPath+"?watch=true", ""))
				defer resp.Body.Close()
				events := bufio.NewReader(resp.Body)
				for _, want := range []string{"first", "second"} {
					got, err := events.ReadString('\n')
					c.expect(fmt.Sprint(resp.StatusCode, " ", got, err), "200 "+want)
				}
				end(c, stop)
				if rest, err := io.ReadAll(events); len(rest) > 0 || err != nil {
					c.Errorf("the watch ends with %q, %v", rest, err)
				}
			})
		})
	}
}

// TestUpgrade checks that a stream of a subresource that the API server does not know outlasts the
// timeout of requests, and that a refused upgrade does not leave the connection to the client.
func TestUpgrade(t *testing.T) {
	run(t, func(c *cluster) {
		c.installToys(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, "/console") {
				http.Error(w, "no stream", http.StatusBadRequest)
				return
			}
			conn, rw, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n")
			line, _ := rw.ReadString('\n')
			fmt.Fprint(conn, r.Header.Get("X-Remote-User"), " says ", line)
		})
		upgrade := []string{"Connection", "Upgrade", "Upgrade", "SPDY/3.1"}
		resp := must(c.open("POST", toysPath+"/robot/console", "", upgrade...))
		defer resp.Body.Close()
		c.pass(10 * time.Minute)
		fmt.Fprintln(resp.Body.(io.Writer), "hello")
		c.expect(must(bufio.NewReader(resp.Body).ReadString('\n')), "alice says hello")

		c.expect(c.do("POST", toysPath+"/robot/other", "", upgrade...), "400 no stream")
		c.expect(c.do("GET", toysPath, "", "Authorization", "Bearer mallory"), "403 ")
	})
}

// TestServerHangs checks that only the requests for a server wait for it, and only so many and so long.
func TestServerHangs(t *testing.T) {
	run(t, func(c *cluster) {
		c.installToys(hang)
		var waiting sync.WaitGroup
		for range 128 { // many more than the API server has seats
			waiting.Go(func() { c.expect(c.do("GET", toysPath, ""), "504 ", "did not respond in time") })
			synctest.Wait()
		}
		begin := time.Now()
		c.expect(c.do("GET", toysPath, ""), "429 ")
		c.expect(c.do("GET", "/api/v1/namespaces/shop", ""), "200 ")
		c.expect(c.do("GET", "/apis", ""), "200 ", toysGroup)
		if waited := time.Since(begin); waited > 0 {
			c.Errorf("other requests have waited for %v", waited)
		}
		waiting.Wait()
		c.expect(c.do("GET", toysPath+"?timeout=1s", ""), "504 ")
	})
}

// TestEndlessResponse checks that a server cannot fill the memory of the controllers, and that a
// response that breaks off does not look complete.
func TestEndlessResponse(t *testing.T) {
	run(t, func(c *cluster) {
		c.installToys(func(w http.ResponseWriter, r *http.Request) {
			for chunk := make([]byte, 64<<10); ; {
				if _, err := w.Write(chunk); err != nil || strings.HasSuffix(r.URL.Path, "/broken") {
					panic(http.ErrAbortHandler)
				}
			}
		})
		if data, err := c.client.CoreV1().RESTClient().Get().AbsPath(toysPath).DoRaw(c.Context()); err == nil {
			c.Errorf("a controller has read %d bytes without an error", len(data))
		}
		c.expect(c.do("GET", toysPath+"/broken", ""), "unexpected EOF")
	})
}

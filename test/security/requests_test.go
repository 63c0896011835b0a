package security

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

// TestRequests checks that a client with few permissions cannot prevent others from being served,
// and that no request costs the server much time or memory.
func TestRequests(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--disable-agent")
	h.Kubectl("create", "namespace", "a")
	h.Kubectl("-n", "a", "create", "role", "maps", "--verb=*", "--resource=configmaps,pods,resourcequotas")
	h.Kubectl("-n", "a", "create", "rolebinding", "maps", "--role=maps", "--user=mallory")
	t.Run("cost", func(t *testing.T) { costs(t, h) })
	t.Run("watches", func(t *testing.T) { unreadWatches(t, h) })
	t.Run("half-sent", func(t *testing.T) { halfSent(t, h) })
	t.Run("tls", func(t *testing.T) { weakTLS(t, h) })
	t.Run("profiles", func(t *testing.T) {
		if code, body := newTenant(t, h, "admin").do(http.MethodGet, "/debug/pprof/", ""); code == http.StatusOK {
			t.Errorf("profiles are served: %.200s", body)
		}
	})
}

// hostile is a request whose cost grows faster than its length.
type hostile struct {
	name, method, path, typ, body string
	// codes has the accepted status codes.
	codes []int
}

func many(n int, f func(i int) string) string {
	list := make([]string, n)
	for i := range list {
		list[i] = f(i)
	}
	return strings.Join(list, ",")
}

func nested(depth int) string {
	return strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth)
}

func hostiles() []hostile {
	const maps, json, merge = "/api/v1/namespaces/a/configmaps", "application/json", "application/merge-patch+json"
	object := func(data string) string {
		return `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"big",` + data + `}}`
	}
	pod := func(spec string) string {
		return `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i"` + spec + `}]}}`
	}
	x := func(i int) string { return fmt.Sprintf(`"x%d":"y"`, i) }
	refused := []int{400, 413, 422, 431}
	return []hostile{
		{"10,000 labels", "POST", maps, json, object(`"labels":{` + many(10_000, x) + `}`), []int{201}},
		{"a selector of 40,000 terms", "GET", maps + "?labelSelector=" + url.QueryEscape(many(40_000, func(i int) string { return fmt.Sprintf("!y%d", i) })), "", "", refused},
		{"a selector of 1,000 terms", "GET", maps + "?labelSelector=" + url.QueryEscape(many(1_000, func(i int) string { return fmt.Sprintf("!y%d", i) })), "", "", []int{200}},
		{"a selector of 28,000 values", "GET", maps + "?labelSelector=a+notin+(" + many(28_000, func(i int) string { return strconv.FormatInt(int64(i), 36) }) + ")", "", "", []int{400}},
		{"a quantity of two billion digits", "POST", "/api/v1/namespaces/a/pods?dryRun=All", json, pod(`,"resources":{"limits":{"cpu":"1e-2147483600"}}`), refused},
		{"a quantity with six million zeros", "POST", "/api/v1/namespaces/a/pods", json, pod(`,"resources":{"limits":{"memory":"1e6000000"}}`), refused},
		{"a pod of 700,000 arguments", "POST", "/api/v1/namespaces/a/pods", json, pod(`,"args":[` + many(700_000, func(int) string { return `"a"` }) + `]`), []int{413}},
		{"a deep merge patch", "PATCH", maps + "/big", merge, nested(9_900), refused},
		{"a deep object", "POST", maps, json, object(`"a":` + nested(9_900)), refused},
		{"deep YAML", "POST", maps, "application/yaml", "a: " + strings.Repeat("[", 9_000) + strings.Repeat("]", 9_000), refused},
		{"a patch of lists", "PATCH", "/api/v1/namespaces/a/pods/p", "application/strategic-merge-patch+json",
			`{"spec":{"containers":[{"name":"c","env":[` + many(60_000, func(i int) string { return fmt.Sprintf(`{"name":"x%d"}`, i) }) + `]}]}}`, refused},
		{"100,000 mistakes", "POST", "/api/v1/namespaces/a/pods", json, pod(`,"env":[` + many(100_000, func(int) string { return `{"name":"="}` }) + `]`), refused},
		{"100,000 unknown fields", "POST", maps, json, object(many(100_000, x)), []int{201, 409}},
		{"the same scope 50,000 times", "POST", "/api/v1/namespaces/a/resourcequotas", json,
			`{"apiVersion":"v1","kind":"ResourceQuota","metadata":{"name":"q"},"spec":{"hard":{"pods":"1"},"scopes":[` + many(50_000, func(i int) string { return fmt.Sprintf(`"x%d"`, i) }) + `]}}`, refused},
		{"a long Accept header", "GET", maps, strings.Repeat("a/b,", 30_000), "", []int{406, 431}},
	}
}

// costs sends the requests sequentially, and measures the resources that the server uses.
func costs(t *testing.T, h *host.Host) {
	tenant := newTenant(t, h, "mallory")
	if code, body := tenant.do(http.MethodPost, "/api/v1/namespaces/a/pods", `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i"}]}}`); code != http.StatusCreated {
		t.Fatalf("%d %s", code, body)
	}
	for _, r := range hostiles() {
		before := processorSeconds(t, h)
		forgetPeak(t, h)
		code := tenant.send(r)
		used, peak := processorSeconds(t, h)-before, peakMemory(t, h)
		t.Logf("%s: %d, %.2f s of CPU time, at most %d MiB", r.name, code, used, peak>>20)
		if !contains(r.codes, code) {
			t.Errorf("%s: %d, want one of %v", r.name, code, r.codes)
		}
		if used > 4 || peak > 512<<20 {
			t.Errorf("%s costs %.2f s of CPU time and %d MiB", r.name, used, peak>>20)
		}
	}
}

func contains(list []int, n int) bool {
	return slices.Contains(list, n)
}

func (t tenant) send(r hostile) (code int) {
	t.t.Helper()
	req, err := http.NewRequestWithContext(t.t.Context(), r.method, t.url+r.path, strings.NewReader(r.body))
	if err != nil {
		t.t.Fatal(err)
	}
	req.Header.Set("Content-Type", r.typ)
	if r.method == http.MethodGet {
		req.Header.Set("Content-Type", "")
		req.Header.Set("Accept", r.typ)
	}
	resp, err := t.client.Do(req)
	if err != nil {
		if strings.Contains(err.Error(), "header list larger than peer's advertised limit") {
			return http.StatusRequestHeaderFieldsTooLarge // the client enforces the limit that the server has announced
		}
		t.t.Fatalf("%s: %v", r.name, err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.t.Errorf("%s: %v", r.name, err)
	}
	return resp.StatusCode
}

// processorSeconds returns the CPU time that the server has used since its start.
func processorSeconds(t *testing.T, h *host.Host) float64 {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", h.PID()))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	ticks := 0
	for _, f := range fields[11:13] {
		n, err := strconv.Atoi(f)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return float64(ticks) / 100
}

// forgetPeak resets the value that peakMemory returns (proc(5), clear_refs).
func forgetPeak(t *testing.T, h *host.Host) {
	t.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", h.PID()), []byte("5"), 0); err != nil {
		t.Fatal(err)
	}
}

func peakMemory(t *testing.T, h *host.Host) int {
	t.Helper()
	return statusField(t, h.PID(), "VmHWM")
}

// statusField returns an amount of memory in /proc/PID/status, in bytes.
func statusField(t *testing.T, pid int, name string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(status)) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			n, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(value), "kB")))
			if err != nil {
				t.Fatal(err)
			}
			return n << 10
		}
	}
	t.Fatal("the process has no memory")
	return 0
}

// unreadWatches opens hundreds of watches with much data, and reads neither the initial objects nor
// the changes. The server rejects those that exceed the user's limit.
func unreadWatches(t *testing.T, h *host.Host) {
	tenant := newTenant(t, h, "mallory")
	const maps = "/api/v1/namespaces/a/configmaps"
	object := `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"large"},"data":{"a":"` + strings.Repeat(`\"`, 900_000) + `"}}`
	if code, answer := tenant.do(http.MethodPost, maps, object); code != http.StatusCreated {
		t.Fatalf("%d %.300s", code, answer)
	}
	words := many(1_000, func(i int) string { return fmt.Sprintf("%d%s", i, strings.Repeat("x", 50)) })
	for _, query := range []string{"", "&labelSelector=" + url.QueryEscape("a notin ("+words+")")} {
		forgetPeak(t, h)
		codes := map[string]int{}
		var conns []net.Conn
		for range 4 {
			conns = append(conns, watchUnread(t, h, maps+"?watch=1"+query, 200, codes))
		}
		for i := range 20 {
			// The watches have used up the tenant's own share of memory.
			if code, answer := newTenant(t, h, "").do(http.MethodPatch, maps+"/large", fmt.Sprintf(`{"data":{"b":"%d"}}`, i)); code != http.StatusOK {
				t.Fatalf("%d %.300s", code, answer)
			}
		}
		peak := peakMemory(t, h)
		t.Logf("800 watches: %v, at most %d MiB", codes, peak>>20)
		if peak > 1<<30 {
			t.Errorf("unread watches take %d MiB", peak>>20)
		}
		for _, c := range conns {
			_ = c.Close()
		}
	}
}

// watchUnread opens streams on an HTTP/2 connection without reading their bodies, and counts the
// status codes.
func watchUnread(t *testing.T, h *host.Host, path string, streams int, codes map[string]int) net.Conn {
	t.Helper()
	conf, err := rest.TLSConfigFor(h.RESTConfig())
	if err != nil {
		t.Fatal(err)
	}
	conf.NextProtos, conf.ServerName = []string{"h2"}, h.Addr.String()
	raw, err := h.Dial(t.Context(), "tcp", strings.TrimPrefix(h.URL(), "https://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	conn := tls.Client(raw, conf)
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	framer := http2.NewFramer(conn, conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	if err := framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}); err != nil {
		t.Fatal(err)
	}
	go func() {
		var block bytes.Buffer
		enc := hpack.NewEncoder(&block)
		for i := range streams {
			block.Reset()
			for _, f := range [][2]string{
				{":method", "GET"}, {":scheme", "https"}, {":authority", "x"}, {":path", path}, {"accept", "application/json"}, {"impersonate-user", "mallory"},
			} {
				_ = enc.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}) // a buffer cannot fail
			}
			head, rest := block.Bytes(), []byte(nil)
			if len(head) > 16<<10 {
				head, rest = head[:16<<10], head[16<<10:]
			}
			if err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: uint32(2*i + 1), BlockFragment: head, EndStream: true, EndHeaders: len(rest) == 0}); err != nil {
				return // the read below returns the error
			}
			for len(rest) > 0 {
				n := min(len(rest), 16<<10)
				if err := framer.WriteContinuation(uint32(2*i+1), n == len(rest), rest[:n]); err != nil {
					return
				}
				rest = rest[n:]
			}
		}
	}()
	for answered := 0; answered < streams; {
		frame, err := framer.ReadFrame()
		if err != nil {
			t.Fatalf("after %d answers: %v", answered, err)
		}
		if f, ok := frame.(*http2.MetaHeadersFrame); ok {
			codes[f.PseudoValue("status")]++
			answered++
		}
	}
	return raw
}

// halfSent sends as many incomplete requests as the server handles concurrently. Other requests are
// still served, also on the same priority level.
func halfSent(t *testing.T, h *host.Host) {
	const review = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
	const body = `{"apiVersion":"authorization.k8s.io/v1","kind":"SelfSubjectAccessReview","spec":{"nonResourceAttributes":{"path":"/","verb":"get"}}}`
	cfg := h.RESTConfig()
	cfg.Impersonate = rest.ImpersonationConfig{UserName: "mallory"}
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var sent, ended sync.WaitGroup
	var pipes []*io.PipeWriter
	for range 700 {
		r, w := io.Pipe()
		pipes = append(pipes, w)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, h.URL()+review, r)
		if err != nil {
			t.Fatal(err)
		}
		req.ContentLength = int64(len(body))
		req.Header.Set("Content-Type", "application/json")
		sent.Go(func() { _, _ = w.Write([]byte("{")) })
		ended.Go(func() {
			if resp, err := client.Do(req); err == nil {
				_ = resp.Body.Close()
			}
			_ = r.Close()
		})
	}
	sent.Wait()
	for _, name := range []string{"alice", "system:kube-scheduler", "system:serviceaccount:kube-system:x"} {
		if code, answer := newTenant(t, h, name).do(http.MethodPost, review, body); code != http.StatusCreated {
			t.Errorf("%s: %d %s", name, code, answer)
		}
	}
	for _, w := range pipes {
		_ = w.CloseWithError(io.ErrUnexpectedEOF)
	}
	ended.Wait()
}

// weakTLS checks that old TLS versions and cipher suites with CBC are not accepted.
func weakTLS(t *testing.T, h *host.Host) {
	for name, conf := range map[string]*tls.Config{
		"CBC":     {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA}},
		"TLS 1.1": {MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11},
	} {
		conf.InsecureSkipVerify = true
		raw, err := h.Dial(t.Context(), "tcp", strings.TrimPrefix(h.URL(), "https://"))
		if err != nil {
			t.Fatal(err)
		}
		if err := tls.Client(raw, conf).HandshakeContext(t.Context()); err == nil {
			t.Errorf("%s is accepted", name)
		}
		_ = raw.Close()
	}
}

package core

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// forwarding starts an API server that forwards everything to a pod.
func forwarding(t *testing.T, pod string) *httptest.Server {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DialContext: (&net.Dialer{}).DialContext}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		target, err := url.Parse(pod)
		if err != nil {
			t.Error(err)
			return
		}
		forward(w, r, target, transport, strings.TrimPrefix(r.URL.Path, "/proxy"))
	}))
	t.Cleanup(s.Close)
	t.Cleanup(transport.CloseIdleConnections)
	return s
}

// TestUpgradeHeader upgrades connections to pods, of which some send a header without an end.
func TestUpgradeHeader(t *testing.T) {
	const start = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n"
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		if r.URL.Path == "/echo" {
			// The data after the header is longer than the header may be.
			_, _ = io.WriteString(conn, start+"\r\n"+strings.Repeat("x", 2*maxUpgradeHeader))
			return
		}
		for _, err = io.WriteString(conn, start); err == nil; {
			_, err = io.WriteString(conn, "A: "+strings.Repeat("a", 1000)+"\r\n")
		}
	})
	plain, encrypted := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	t.Cleanup(plain.Close)
	t.Cleanup(encrypted.Close)
	for _, pod := range []string{plain.URL, encrypted.URL} {
		s := forwarding(t, pod)
		for path, want := range map[string]struct {
			code int
			size int64
			text string
		}{
			"/proxy/echo":    {101, 2 * maxUpgradeHeader, "xxx"},
			"/proxy/endless": {503, 0, "the header of the response exceeds 32 KiB"},
		} {
			conn, err := net.Dial("tcp", s.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n", path)
			r := bufio.NewReader(conn)
			resp, err := http.ReadResponse(r, nil)
			if err != nil {
				t.Fatalf("%s%s: %v", pod, path, err)
			}
			body := io.Reader(r)
			if resp.StatusCode != http.StatusSwitchingProtocols {
				body = resp.Body
			}
			text, err := io.ReadAll(body)
			if resp.StatusCode != want.code || want.size > 0 && int64(len(text)) != want.size || !strings.Contains(string(text), want.text) {
				t.Errorf("%s%s: got %d and %d bytes %.200q, %v", pod, path, resp.StatusCode, len(text), text, err)
			}
			conn.Close()
		}
	}
}

func compressed(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := io.WriteString(z, text); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// TestHTML forwards pages, of which only small ones are kept in memory to rewrite their links.
func TestHTML(t *testing.T) {
	const link, rewritten = `<a href="/b">`, `<a href="/proxy/b">`
	large := link + strings.Repeat(" ", maxHTML)
	pages := map[string]struct{ contentType, encoding, body, want string }{
		"/small":      {"text/html; charset=utf-8", "", link, rewritten},
		"/text":       {"text/plain", "", link, link},
		"/large":      {"text/html; charset=utf-8", "", large, large},
		"/gzip":       {"text/html", "gzip", compressed(t, link), rewritten},
		"/bomb":       {"text/html", "gzip", compressed(t, large), compressed(t, large)},
		"/no-gzip":    {"text/html", "gzip", link, link},
		"/other":      {"text/html", "br", link, link},
		"/capitals":   {"TEXT/HTML", "", link, link},
		"/no-closing": {"text/html", "", link + "<!--", rewritten + "<!--"},
	}
	pod := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", pages[r.URL.Path].contentType)
		if e := pages[r.URL.Path].encoding; e != "" {
			w.Header().Set("Content-Encoding", e)
		}
		_, err := io.WriteString(w, pages[r.URL.Path].body)
		for err == nil && r.URL.Path == "/endless" {
			_, err = io.WriteString(w, link)
		}
	}))
	t.Cleanup(pod.Close)
	s := forwarding(t, pod.URL)
	get := func(path string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+"/proxy"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Accept-Encoding", "gzip") // otherwise, transports decode the pages
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	for path, page := range pages {
		resp := get(path)
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || string(text) != page.want {
			t.Errorf("%s: got %d bytes %.100q, %v", path, len(text), text, err)
		}
		if got := resp.Header.Get("Content-Type"); !strings.EqualFold(got, page.contentType) {
			t.Errorf("%s: content type %q", path, got)
		}
	}
	pages["/endless"] = struct{ contentType, encoding, body, want string }{"text/html", "", link, ""}
	resp := get("/endless")
	if _, err := io.CopyN(io.Discard, resp.Body, 2*maxHTML); err != nil {
		t.Errorf("an endless page: %v", err)
	}
	resp.Body.Close()
}

package security

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"skiff/test/e2e/host"
)

// TestUnfinishedRequests checks that what strangers leave unfinished on any port of a small server is budgeted by the
// memory that it becomes. Unbudgeted, each of the attacks takes more than the box has.
func TestUnfinishedRequests(t *testing.T) {
	t.Parallel()
	s := startSmall(t)
	s.ImportBox()
	s.Kubectl("run", "web", "--image="+host.BoxImage, "--port=8080", "--", "probe", "serve")
	s.Kubectl("expose", "pod", "web", "--port=80", "--target-port=8080")
	s.Kubectl("create", "ingress", "web", "--rule=web.test/*=web:80,tls")
	eventually(t, "the Ingress is served", s.visit)
	attacker := host.New(t, host.Config{Network: s.network})
	for _, a := range []struct {
		name        string
		port, conns int
		protocol    string // of TLS, "" for none
		text        string
	}{
		{"headers", 6443, 200, "http/1.1", shortHeaders("GET", 120<<10)},
		{"headers and no body", 6443, 200, "http/1.1", shortHeaders("POST", 120<<10) + "Content-Length: 10\r\n\r\n"},
		{"the names of trailers", 6443, 200, "http/1.1", "POST /version HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nTrailer: " + names(120<<10, ",") + "a\r\n\r\n"},
		{"headers to the node", 10250, 200, "http/1.1", shortHeaders("GET", 120<<10)},
		{"headers to the ingress", 80, 500, "", shortHeaders("GET", 31<<10)},
		{"headers to the ingress with TLS", 443, 500, "http/1.1", shortHeaders("GET", 31<<10)},
		{"a block of headers", 6443, 900, "h2", streams(1, 3500, 0, false)},
		{"a block without its last frame", 6443, 900, "h2", streams(1, 3500, 0, false) + "\x00\x00\x01\x09\x04\x00\x00\x00\x01"},
		{"unread responses", 6443, 60, "h2", streams(250, 100, 0, true)},
		{"unread responses of the ingress", 80, 100, "", streams(100, 800, 0, true)},
		{"unread bodies", 6443, 300, "h2", streams(4, 0, 240<<10, true)},
		{"certificates", 6443, 100, "certificates", ""},
	} {
		s.during(a.name, func(t *testing.T) {
			config := &tls.Config{InsecureSkipVerify: true, ServerName: "web.test", NextProtos: []string{a.protocol}}
			if a.protocol == "certificates" {
				config = withCertificates(t)
			}
			var sending sync.WaitGroup
			for range 10 {
				sending.Go(func() {
					for range a.conns / 10 {
						conn, err := attacker.Dial(t.Context(), "tcp", net.JoinHostPort(s.Addr.String(), strconv.Itoa(a.port)))
						if err != nil {
							t.Error(err)
							return
						}
						t.Cleanup(func() { _ = conn.Close() })
						_ = conn.SetDeadline(time.Now().Add(time.Minute))
						var w io.Writer = conn
						if a.protocol != "" {
							w = tls.Client(conn, config)
						}
						_, _ = io.WriteString(w, a.text) // the server may have closed it
					}
				})
			}
			sending.Wait()
			if err := s.visit(); err != nil {
				t.Errorf("another client of the ingress: %v", err)
			}
			// The ingress proxy has a cgroup of its own.
			used := s.memoryOfAll(t)
			if t.Logf("Skiff's processes have %d MiB of anonymous memory", used>>20); used > smallMemory {
				t.Error("that is more than the box has")
			}
		})
	}
}

// visit requests a page from the ingress.
func (s *small) visit() error {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DialContext: s.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: "web.test"},
	}}
	r, _ := http.NewRequest(http.MethodGet, "https://"+s.Addr.String(), nil)
	r.Host = "web.test"
	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", resp.Status)
	}
	return nil
}

// memoryOfAll returns the anonymous memory of all processes on the host, in bytes.
func (s *small) memoryOfAll(t *testing.T) (sum int) {
	for _, p := range s.Processes() {
		sum += statusField(t, p.PID, "RssAnon")
	}
	return sum
}

// shortHeaders returns an unfinished head of HTTP/1 with as many distinct headers as fit into a size.
func shortHeaders(method string, size int) string {
	return method + " / HTTP/1.1\r\nHost: x\r\n" + names(size, ":\n")
}

// names returns as many distinct names as fit into a size, each followed by a separator.
func names(size int, separator string) string {
	var text strings.Builder
	for i := int64(36 * 36); text.Len() < size; i++ {
		text.WriteString(strconv.FormatInt(i, 36) + separator)
	}
	return text.String()
}

// streams returns requests of HTTP/2 by a client that leaves no room for responses. Each has a number of headers, and a body
// of a size.
func streams(count, fields, body int, finished bool) string {
	out := bytes.NewBufferString(http2.ClientPreface)
	frames := http2.NewFramer(out, nil)
	_ = frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize}) // a buffer cannot fail
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := range uint32(count) {
		block.Reset()
		all := []hpack.HeaderField{{Name: ":method", Value: "GET"}, {Name: ":scheme", Value: "https"}, {Name: ":authority", Value: "x"}, {Name: ":path", Value: "/ui/"}}
		for _, f := range append(all, slices.Repeat([]hpack.HeaderField{{Name: "a"}}, fields)...) {
			_ = encoder.WriteField(f)
		}
		_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: block.Bytes(), EndStream: body == 0, EndHeaders: finished})
		for chunk := range slices.Chunk(make([]byte, body), 16<<10) {
			_ = frames.WriteData(2*i+1, false, chunk)
		}
	}
	return out.String()
}

// withCertificates returns a client that presents as many certificates as fit into a handshake.
func withCertificates(t *testing.T) *tls.Config {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: strings.Fields(strings.Repeat("a ", 50))}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	chain := &tls.Certificate{Certificate: slices.Repeat([][]byte{der}, 250_000/(len(der)+5)), PrivateKey: private}
	return &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return chain, nil }}
}

// Package staticfiles serves the directory static of a server's data directory, which has the archives of Helm charts.
//
// The leader installs charts, and any server can become the leader. So it asks the others for the files that it lacks.
package staticfiles

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Path is the prefix of the files in the API. Requests need permission for it as a non-resource URL.
const Path = "/static/"

// Dir serves the regular files in a directory.
type Dir string

// ServeHTTP implements http.Handler.
func (d Dir) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !d.serve(w, r) {
		http.NotFound(w, r)
	}
}

// serve reports whether the file exists.
func (d Dir) serve(w http.ResponseWriter, r *http.Request) bool {
	name := strings.TrimPrefix(r.URL.Path, Path)
	path := filepath.Join(string(d), name)
	if info, err := os.Stat(path); r.Method != http.MethodGet || !filepath.IsLocal(name) || err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	send(w, f)
	return true
}

func send(w http.ResponseWriter, content io.Reader) {
	w.Header().Set("Content-Type", "application/octet-stream") // never a page, in the origin of the API
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = io.Copy(w, content) // an archive that ends early is noticed when it is unpacked
}

// Cluster serves a file of this server, or else that of the first other one that has it.
type Cluster struct {
	Own Dir
	// Others returns the addresses (host:port) of the other servers.
	Others func() []string
	// TLS returns the configuration for a connection to them.
	TLS func() *tls.Config
}

// ServeHTTP implements http.Handler.
func (c Cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if c.Own.serve(w, r) {
		return
	}
	const timeout = 5 * time.Second
	transport := &http.Transport{
		TLSClientConfig: c.TLS(), DisableKeepAlives: true,
		DialContext: (&net.Dialer{Timeout: timeout}).DialContext, TLSHandshakeTimeout: timeout, ResponseHeaderTimeout: timeout,
	}
	for _, server := range c.Others() {
		request := &http.Request{Method: http.MethodGet, URL: &url.URL{Scheme: "https", Host: server, Path: r.URL.Path}, Header: http.Header{}}
		response, err := transport.RoundTrip(request.WithContext(r.Context()))
		if err != nil {
			continue
		}
		defer response.Body.Close()
		if response.StatusCode == http.StatusOK {
			send(w, response.Body)
			return
		}
	}
	http.NotFound(w, r)
}

// Package apitest replays recorded HTTP requests against an API server and compares the responses.
//
//	apitest.Scripts(t, "testdata/*.txtar", func(t *testing.T) http.Handler { return newServer(t) })
//
// A txtar file contains pairs of sections. "-- request --" has the method and path, headers, an
// empty line and the body. "-- response --" has the status code, some headers, an empty line and
// the body, with UIDs, times and generated names masked. "-- setup --" sections are requests that
// must succeed. Managed fields are left out; if the file's comment mentions them, they follow the
// body. The flag -update rewrites the responses.
package apitest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
)

// Scripts replays each file that matches the pattern, with a new handler for each.
func Scripts(t *testing.T, pattern string, newHandler func(*testing.T) http.Handler) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts in %s: %v", pattern, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			srv := httptest.NewServer(newHandler(t))
			defer srv.Close()
			script{t: t, srv: srv}.run(file)
		})
	}
}

type script struct {
	t   *testing.T
	srv *httptest.Server
	// managedFields is set if responses show them.
	managedFields bool
}

func (s script) run(file string) {
	archive, err := txtar.ParseFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	s.managedFields = strings.Contains(strings.ToLower(string(archive.Comment)), "managed fields")
	var out []txtar.File
	for i, section := range archive.Files {
		switch section.Name {
		case "setup":
			out = append(out, section)
			if got := s.converse(string(section.Data)); !strings.HasPrefix(got, "2") {
				s.t.Fatalf("setup:\n%s\ngot:\n%s", section.Data, got)
			}
			continue
		case "request":
		default:
			continue
		}
		got := s.converse(string(section.Data))
		out = append(out, section, txtar.File{Name: "response", Data: []byte(got)})
		if Update() {
			continue
		}
		if i+1 >= len(archive.Files) || archive.Files[i+1].Name != "response" {
			s.t.Fatalf("request without response:\n%s", section.Data)
		}
		if want := string(archive.Files[i+1].Data); strings.TrimSpace(got) != strings.TrimSpace(want) {
			s.t.Errorf("request:\n%s\ngot:\n%s\nwant:\n%s", section.Data, got, want)
		}
	}
	if Update() {
		archive.Files = out
		if err := os.WriteFile(file, txtar.Format(archive), 0o644); err != nil {
			s.t.Fatal(err)
		}
	}
}

var masks = []struct {
	what *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}`), "UID"},
	{regexp.MustCompile(`20\d\d-\d\d-\d\dT\d\d:\d\d:\d\dZ`), "TIME"},
	{regexp.MustCompile(`kube-api-access-[a-z0-9]{5}`), "kube-api-access-XXXXX"},
	{regexp.MustCompile(`,"\d+s"\]`), `,"0s"]`}, // the age at the end of a table's row
}

// shown are the response headers that are compared.
var shown = []string{"Content-Type", "Warning", "Retry-After"}

func (s script) converse(request string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	head, body, _ := strings.Cut(request, "\n\n")
	lines := strings.Split(strings.TrimSpace(head), "\n")
	method, path, _ := strings.Cut(lines[0], " ")
	req, err := http.NewRequestWithContext(ctx, method, s.srv.URL+path, strings.NewReader(strings.TrimSpace(body)))
	if err != nil {
		s.t.Fatal(err)
	}
	for _, l := range lines[1:] {
		k, v, _ := strings.Cut(l, ": ")
		req.Header.Set(k, v)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	var out strings.Builder
	fmt.Fprintln(&out, resp.StatusCode)
	for _, h := range shown {
		for _, v := range resp.Header.Values(h) {
			fmt.Fprintf(&out, "%s: %s\n", h, v)
		}
	}
	fmt.Fprintln(&out)
	if _, err := io.Copy(&out, resp.Body); err != nil {
		s.t.Fatal(err)
	}
	text, entries := cutManagedFields(strings.ReplaceAll(out.String(), s.srv.Listener.Addr().String(), "SERVER"))
	if s.managedFields {
		text += entries
	}
	for _, m := range masks {
		text = m.what.ReplaceAllString(text, m.with)
	}
	return strings.TrimRight(text, "\n") + "\n"
}

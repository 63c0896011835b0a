package ingress

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"
)

var pathParameters = regexp.MustCompile(`;[^/]*`)

// readings returns the files that different backends find for an escaped path.
func readings(escaped string) map[string]string {
	decode := func(s string) string {
		decoded, _ := url.PathUnescape(s) // the proxy sends valid escapes
		return decoded
	}
	return map[string]string{
		"a file server":                  path.Clean(decode(escaped)),
		"Tomcat":                         path.Clean(decode(pathParameters.ReplaceAllString(escaped, ""))),
		"a container that decodes first": path.Clean(pathParameters.ReplaceAllString(decode(escaped), "")),
		"Windows":                        path.Clean(strings.ReplaceAll(decode(escaped), `\`, "/")),
	}
}

func isBelow(file, dir string) bool { return strings.HasPrefix(file+"/", dir+"/") }

// FuzzPaths checks, for any spelling of a path, what a backend would make of the request that it gets.
func FuzzPaths(f *testing.F) {
	proxy := newFixture(f)
	proxy.setEndpoints("web", proxy.backend(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) }))
	proxy.configure(`
routes:
- matches: [{path: {type: Prefix, value: /}, rank: 1}]
- {matches: [{path: {type: Prefix, value: /a/b}, rank: 4}], error: {status: 403}}
- {matches: [{path: {type: Prefix, value: /p}, rank: 2}], rewrite: {path: {type: Prefix, value: /public}}}
- {matches: [{path: {type: Regexp, value: "^/r(.*)"}, rank: 2}], rewrite: {path: {type: Regexp, value: "/public/${1}"}}}
- {matches: [{path: {type: Prefix, value: /o}, rank: 2}], redirect: {status: 301, path: {type: Prefix, value: /}}}`)
	for _, seed := range []string{
		"", "a/b", "a//b/c", "x/../a/b", "x/%2e%2e%2Fa/b", "a;x/b", "a/b;x", "x/..;/a/b", "a%2Fb|c?d;e", "a;x%2Fy/b", "a/;%2F/b",
		"p", "p/x%20y", "%70/..", "p;x/y", `p/\..`, "p/..%5c", "r..", "r%2e./x", "r.%2F..;", "o//evil.example", `o/\evil.example`, "o/%0d%0aX:y",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, target string) {
		if strings.ContainsAny(target, " \r\n") {
			return // they would end the request line
		}
		// Leave the connection to the server, so that no port waits for a minute.
		response := (&fixture{TB: t, plain: proxy.plain}).ask("GET h/"+target, "Connection: close")
		header := func(name string) string {
			_, rest, _ := strings.Cut(response, "\n"+name+": ")
			value, _, _ := strings.Cut(rest, "\n")
			return value
		}
		switch status := response[:3]; status {
		case "200":
			checkForwarded(t, "/"+target, response[strings.LastIndexByte(response, '\n')+1:], header("Route") != "0")
		case "301":
			if location := header("Location"); !strings.HasPrefix(location, "http://h/") {
				t.Errorf("the redirect leaves the host: %q", location)
			}
		case "400", "403", "414":
		default:
			t.Errorf("unexpected response:\n%s", response)
		}
	})
}

func checkForwarded(t *testing.T, asked, got string, rewritten bool) {
	askedPath, askedQuery, _ := strings.Cut(asked, "?")
	gotPath, gotQuery, _ := strings.Cut(got, "?")
	if gotQuery != askedQuery {
		t.Errorf("the backend gets another query: %q", got)
	}
	for backend, file := range readings(gotPath) {
		switch {
		case rewritten && !isBelow(file, "/public") && !strings.HasPrefix(file, "/public;"): // a prefix can have parameters
			t.Errorf("%s reads %q as %q, which is outside of the rewrite's directory", backend, got, file)
		// A backslash is an ordinary character for routes, as in nginx.
		case !rewritten && backend != "Windows" && isBelow(file, "/a/b"):
			t.Errorf("%s reads %q as %q, which belongs to another route", backend, got, file)
		}
	}
	if want, file := readings(askedPath)["a file server"], readings(gotPath)["a file server"]; !rewritten && file != want {
		t.Errorf("the backend gets %q, the client has asked for %q", file, want)
	}
}

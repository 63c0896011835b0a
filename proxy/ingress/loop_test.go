package ingress

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// TestLoop sends each kind of request that the proxy makes back to itself. The routes try to remove the header.
func TestLoop(t *testing.T) {
	const (
		remove = `requestHeaders: [{name: Cdn-Loop, remove: true}]`
		count  = `{forwardAuth: {protocol: envoy, backend: {service: counter}, host: h, uri: /, method: GET}}`
		self   = `{forwardAuth: {protocol: envoy, backend: {service: self}, host: h, uri: /, method: GET, onlyHeaders: [Cookie]}}`
		mirror = `{fraction: 1, backend: {service: self}}`
	)
	for _, c := range []struct {
		name, route, want string
		passes            int32
	}{
		{"backend", `filters: [` + count + `], backends: [{service: self, weight: 1, ` + remove + `}]`, "508 Loop", maxHops},
		{"retries", `filters: [` + count + `], backends: [{service: self, weight: 1}], retry: {retries: 3, statuses: [508]}`, "508 Loop", 1 + 4*(maxHops-1)},
		{"authentication", `filters: [` + count + `, ` + self + `]`, "508 Loop", maxHops},
		{"mirrors", `filters: [` + count + `], mirrors: [` + mirror + `, ` + mirror + `]`, "200 OK", 1 + 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			var passes atomic.Int32
			f.setEndpoints("counter", f.backend(func(http.ResponseWriter, *http.Request) { passes.Add(1) }))
			f.setEndpoints("web", f.backend(echo))
			f.setEndpoints("self", f.plain)
			f.configure(`routes: [{` + remove + `, ` + c.route + `}]`)
			f.expect(f.ask("GET h/", "Connection: Cdn-Loop"), c.want)
			f.awaitIdle()
			if got := passes.Load(); got != c.passes {
				t.Errorf("the route got %d requests, want %d", got, c.passes)
			}
		})
	}
}

func TestLoopHeaderOfOthers(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	f.configure(`routes: [{}]`)
	f.expect(f.ask("GET h/", "CDN-Loop: cloudflare; loops=1, skiff"), `"Cdn-Loop":["cloudflare; loops=1, skiff","skiff"]`)
}

// awaitIdle waits until all requests have ended, including those to mirrors.
func (f *fixture) awaitIdle() {
	f.Helper()
	f.must(wait.PollUntilContextTimeout(f.Context(), time.Millisecond, time.Minute, true, func(context.Context) (bool, error) {
		f.requests.mu.Lock()
		defer f.requests.mu.Unlock()
		return len(f.requests.namespaces) == 0, nil
	}))
}

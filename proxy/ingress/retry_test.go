package ingress

import (
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
)

func TestRetryPolicy(t *testing.T) {
	const second = "1000000000"
	for _, c := range []struct {
		name, route string
		// The backend fails so many times, with the status, or by not responding for 0.
		failures, status int
		request          []string
		want             string
		attempts         int
	}{
		{name: "recovers", route: "retry: {retries: 2, statuses: [503]}", failures: 2, status: 503, want: "200 OK", attempts: 3},
		{name: "gives up", route: "retry: {retries: 2, statuses: [503]}", failures: 3, status: 503, want: "503 Service", attempts: 3},
		{name: "other status", route: "retry: {retries: 2, statuses: [503]}", failures: 1, status: 500, want: "500 Internal", attempts: 1},
		{name: "disabled", route: "retry: {retries: 0, statuses: [503]}", failures: 1, status: 503, want: "503 Service", attempts: 1},
		{
			name: "with a body", route: "retry: {retries: 2, statuses: [503]}", failures: 1, status: 503,
			request: []string{"Content-Length: 4", "", "data"}, want: "503 Service", attempts: 1,
		},
		{name: "slow attempt", route: "retry: {retries: 1, timeout: " + second + "}", failures: 1, want: "200 OK", attempts: 2},
		{name: "slow last attempt", route: "retry: {retries: 0, timeout: " + second + "}", failures: 1, want: "504 Gateway", attempts: 1},
		{
			name: "timeout in the pause", route: "retry: {retries: 1, statuses: [503], backoff: " + second + "000}, timeouts: {request: " + second + "}",
			failures: 1, status: 503, want: "504 Gateway", attempts: 1,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.configure(`routes: [{` + c.route + `}]`)
			var attempts atomic.Int32
			f.setEndpoints("web", f.backend(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case int(attempts.Add(1)) > c.failures:
				case c.status == 0:
					<-r.Context().Done()
				default:
					w.WriteHeader(c.status)
				}
			}))
			f.expect(f.ask("PUT h/", c.request...), c.want)
			if got := int(attempts.Load()); got != c.attempts {
				t.Errorf("the backend got %d requests, want %d", got, c.attempts)
			}
		})
	}
}

// TestRetryPolicyAfterConnectionErrors checks that each attempt goes to another endpoint, and counts.
func TestRetryPolicyAfterConnectionErrors(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo), refusing)
	for retries, want := range []string{"502 Bad", "!502 Bad"} {
		f.configure(`routes: [{retry: {retries: ` + strconv.Itoa(retries) + `}}]`)
		post := func() string { return f.ask("POST h/", "Content-Length: 4", "", "data") }
		f.expect(post()+post(), "\ndata", want)
	}
}

// TestRetryPolicyOnUsedConnections checks that net/http adds no attempts of its own.
func TestRetryPolicyOnUsedConnections(t *testing.T) {
	for _, c := range []struct {
		request        string
		retries, wants int
	}{{"GET h/drop", 0, 1}, {"GET h/drop", 2, 3}, {"POST h/drop", 2, 1}} {
		f := newFixture(t)
		f.configure(`routes: [{retry: {retries: ` + strconv.Itoa(c.retries) + `}}]`)
		var attempts atomic.Int32
		f.setEndpoints("web", f.backend(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/drop" {
				attempts.Add(1)
				panic(http.ErrAbortHandler)
			}
		}))
		f.expect(f.ask("GET h/"), "200 OK")
		f.expect(f.ask(c.request, "Idempotency-Key: 1"), "502 Bad")
		if got := int(attempts.Load()); got != c.wants {
			t.Errorf("%s with %d retries: the backend got %d requests, want %d", c.request, c.retries, got, c.wants)
		}
	}
}

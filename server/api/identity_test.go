package api_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/server/api"
)

// TestUnauthenticatedHTTP2 checks that only clients with credentials keep an HTTP/2 connection, on which they could
// open and reset streams without end (CVE-2023-44487). Go's server turns the header into a GOAWAY.
func TestUnauthenticatedHTTP2(t *testing.T) {
	f := newFixture(t, func(c *api.Config) { c.Authenticator = authenticator.RequestFunc(bearer) })
	for token, want := range map[string]string{"missing": "close", "alice": ""} {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/version", nil), httptest.NewRecorder()
		r.ProtoMajor = 2
		r.Header.Set("Authorization", "Bearer "+token)
		f.server.ServeHTTP(w, r)
		if got := w.Header().Get("Connection"); got != want {
			t.Errorf("%s: the status is %d and Connection is %q, want %q", token, w.Code, got, want)
		}
	}
}

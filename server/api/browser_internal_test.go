package api

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

func TestOtherSites(t *testing.T) {
	for name, tc := range map[string]struct {
		header  http.Header
		refused bool
	}{
		"kubectl":            {http.Header{}, false},
		"own page":           {http.Header{"Sec-Fetch-Site": {"same-origin"}}, false},
		"another port":       {http.Header{"Sec-Fetch-Site": {"same-site"}}, true},
		"foreign WebSocket":  {http.Header{"Origin": {"https://evil"}, "User-Agent": {"Mozilla/5.0"}}, true},
		"library":            {http.Header{"Origin": {"http://localhost"}}, false},
		"behind its program": {http.Header{"Sec-Fetch-Site": {"cross-site"}, "X-Forwarded-For": {"127.0.0.1"}}, false},
	} {
		r := &http.Request{Host: "box", Header: tc.header, TLS: &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}}
		if err := (&call{r: r, sender: &user.DefaultInfo{Name: "ann"}}).refuseOtherSites(); (err != nil) != tc.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestSandboxSurvivesProxies does what a reverse proxy does if a pod sends early hints, and then headers of its own.
func TestSandboxSurvivesProxies(t *testing.T) {
	w := httptest.NewRecorder()
	c := &call{
		r: &http.Request{Header: http.Header{"X-Forwarded-For": {"192.0.2.1"}}}, sender: &user.DefaultInfo{Name: user.Anonymous},
		info: &request.RequestInfo{Subresource: "proxy"}, rec: recorder{ResponseWriter: w},
	}
	c.confineForeignContent()
	c.rec.WriteHeader(http.StatusEarlyHints)
	clear(w.Header())
	w.Header().Set("Content-Security-Policy", "script-src *")
	w.Header().Set("Service-Worker-Allowed", "/")
	c.rec.WriteHeader(http.StatusOK)
	if h := w.Header(); !slices.Contains(h["Content-Security-Policy"], "sandbox") || h.Get("Service-Worker-Allowed") != "" {
		t.Errorf("header: %v", h)
	}
}

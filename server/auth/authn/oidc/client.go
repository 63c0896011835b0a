package oidc

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	certutil "k8s.io/client-go/util/cert"

	"skiff/internal/network/externalhttp"
)

// requestTimeout is the timeout of a request to an issuer.
const requestTimeout = 8 * time.Second

// newClient returns the HTTP client for one issuer. ca contains the CAs for its certificate (PEM);
// empty means the system's.
func newClient(ca string) (*http.Client, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		roots, err := certutil.NewPoolFromBytes([]byte(ca))
		if err != nil {
			return nil, fmt.Errorf("CA certificates: %w", err)
		}
		conf.RootCAs = roots
	}
	return &http.Client{Timeout: requestTimeout, Transport: httpsOnly{externalhttp.LimitResponse(&http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: conf, ForceAttemptHTTP2: true,
		// Requests are too rare to keep connections open.
		DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10,
	})}}, nil
}

// httpsOnly rejects URLs other than HTTPS, including those of redirects and claims.
type httpsOnly struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (h httpsOnly) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme != "https" {
		return nil, errors.New("the URL must use https")
	}
	return h.next.RoundTrip(req)
}

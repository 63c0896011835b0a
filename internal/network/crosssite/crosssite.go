// Package crosssite recognizes cross-site request forgery with client certificates. Unlike a token, a browser
// uses its certificate for the requests of every page.
package crosssite

import (
	"errors"
	"net/http"
	"strings"
)

// Check returns an error for a request that a page of another origin has sent with a client certificate.
func Check(r *http.Request) error {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 || !fromOtherSite(r) {
		return nil
	}
	return errors.New("a page of another site may not use the browser's client certificate")
}

func fromOtherSite(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return site != "same-origin" && site != "none"
	}
	// Some browsers open WebSockets without that header. Libraries send made-up origins.
	origin := r.Header.Get("Origin")
	return origin != "" && origin != "https://"+r.Host && strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

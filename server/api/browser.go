package api

import (
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/network/crosssite"
)

// The dashboard shares its origin with whatever pods, services, nodes and aggregated API servers answer
// through this server. This file keeps browsers from mixing them up; see docs/internals/adr/0045.

// isForDashboard reports whether the request is for the dashboard's own paths, which need no credentials.
func (c *call) isForDashboard() bool {
	// Somebody has typed the server's address into a browser. Programs get the list of the API's paths.
	typed := c.info.Path == "/" && (c.r.Header.Get("Sec-Fetch-Mode") == "navigate" || strings.HasPrefix(c.r.Header.Get("Accept"), "text/html")) && len(c.r.Header["X-Forwarded-For"]) == 0
	return c.s.cfg.Dashboard != nil && (typed || c.info.Path == "/ui" || strings.HasPrefix(c.info.Path, "/ui/"))
}

// forwarded reports whether a program like kubectl proxy has sent the request with its own credentials. The browser
// behind it, if any, sees that program's origin. A page cannot add the header to a navigation, a form or a WebSocket.
func (c *call) forwarded() bool {
	return len(c.r.Header["X-Forwarded-For"]) > 0 && c.sender.GetName() != user.Anonymous
}

// refuseOtherSites refuses what a page of another origin sends through a browser that has a client certificate.
func (c *call) refuseOtherSites() error {
	if err := crosssite.Check(c.r); err != nil && !c.forwarded() {
		return apierrors.NewForbidden(schema.GroupResource{}, "", err)
	}
	return nil
}

// confineForeignContent makes the response harmless for browsers if another server writes it.
func (c *call) confineForeignContent() {
	switch {
	case c.proxy == nil && c.info.Subresource != "proxy" && c.info.Subresource != "log":
	case c.forwarded():
		c.rec.beforeHeader = varyByForwarder
	default:
		c.rec.beforeHeader = sandbox
	}
}

// varyByForwarder keeps a cache from answering a browser's own request with a response that is not confined.
func varyByForwarder(h http.Header) { h.Add("Vary", "X-Forwarded-For") }

// sandbox gives a document an origin of its own, without scripts and forms. Browsers enforce all policies of a
// response, so the other server's cannot weaken this one.
func sandbox(h http.Header) {
	h.Add("Content-Security-Policy", "sandbox")
	// These would affect the whole origin.
	for _, name := range []string{"Service-Worker-Allowed", "Clear-Site-Data", "Strict-Transport-Security", "Alt-Svc"} {
		h.Del(name)
	}
}

package ingress

import (
	"net/http"
	"slices"
	"strings"
)

// A backend, a mirror or an authentication service can be the proxy itself, by a Gateway's service or by a name in the DNS.
// So each request that it sends says how often it has passed a proxy of Skiff (RFC 8586). With the older header for
// this, Via, nginx would stop compressing its responses.
const (
	loopHeader, loopName = "Cdn-Loop", "skiff"
	// maxHops leaves room for applications that pass on the headers of a request when they call each other.
	maxHops = 8
)

// rejectLoop sets the number of hops, which includes this one.
func (x *exchange) rejectLoop() bool {
	x.hops = 1
	for _, list := range x.r.Header[loopHeader] {
		for name := range strings.SplitSeq(list, ",") {
			if strings.TrimSpace(name) == loopName {
				x.hops++
			}
		}
	}
	if x.hops > maxHops {
		x.fail(http.StatusLoopDetected, "The request keeps coming back to the proxy. Check whether a backend or an authentication service leads to its own route.")
	}
	return x.hops > maxHops
}

// mayMultiply reports whether the request may be mirrored and retried. If each hop did that, a short chain of routes
// could make millions of requests out of one.
func (x *exchange) mayMultiply() bool { return x.hops == 1 }

// countHop is the last change to the headers of a request that the proxy sends, so that no route can undo it.
func (x *exchange) countHop(header http.Header) {
	header[loopHeader] = append(slices.Clip(x.r.Header[loopHeader]), loopName)
}

package ingress

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// answerPreflight responds to a preflight request of the Fetch standard, which has no credentials.
func (x *exchange) answerPreflight() bool {
	cors, request, header := x.route.CORS, x.r.Header, x.w.Header()
	if cors == nil || x.r.Method != http.MethodOptions || request.Get("Origin") == "" || request.Get("Access-Control-Request-Method") == "" {
		return false
	}
	// Browsers take * literally in requests with credentials.
	allow := func(name string, allowed []string, requested string) {
		if slices.Contains(allowed, "*") {
			allowed = request.Values(requested)
		}
		setList(header, name, allowed)
	}
	if x.setCORSHeaders(header) {
		allow("Access-Control-Allow-Methods", cors.Methods, "Access-Control-Request-Method")
		allow("Access-Control-Allow-Headers", cors.Headers, "Access-Control-Request-Headers")
		header.Set("Access-Control-Max-Age", strconv.Itoa(cors.MaxAge))
	}
	x.respond(http.StatusNoContent, "")
	return true
}

// setCORSHeaders sets those of a response, and reports whether the request's origin is allowed.
func (x *exchange) setCORSHeaders(header http.Header) bool {
	cors := x.route.CORS
	if cors == nil {
		return false
	}
	header.Add("Vary", "Origin")
	header.Del("Access-Control-Allow-Origin")
	header.Del("Access-Control-Allow-Credentials")
	origin := x.r.Header.Get("Origin")
	if origin == "" || !slices.ContainsFunc(cors.Origins, func(pattern string) bool { return matchesOrigin(pattern, origin) }) {
		return false
	}
	header.Set("Access-Control-Allow-Origin", origin)
	if cors.Credentials {
		header.Set("Access-Control-Allow-Credentials", "true")
	}
	setList(header, "Access-Control-Expose-Headers", cors.ExposeHeaders)
	return true
}

func matchesOrigin(pattern, origin string) bool {
	before, after, wildcard := strings.Cut(pattern, "*")
	if !wildcard {
		return strings.EqualFold(pattern, origin)
	}
	return len(origin) > len(before)+len(after) && strings.HasPrefix(origin, before) && strings.HasSuffix(origin, after)
}

func setList(header http.Header, name string, values []string) {
	if len(values) > 0 {
		header.Set(name, strings.Join(values, ", "))
	}
}

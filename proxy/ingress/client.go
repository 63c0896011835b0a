package ingress

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// identifyClient sets the client's address and scheme. Behind trusted proxies, the client is the last address in X-Forwarded-For
// that is not one of them, because it can put anything before its own.
func (x *exchange) identifyClient() {
	at, _ := netip.ParseAddrPort(x.r.RemoteAddr) // invalid after a PROXY header for a UNIX socket, which no range contains
	x.peer = at.Addr().Unmap().WithZone("")
	x.client, x.scheme = x.peer, "http"
	if x.r.TLS != nil {
		x.scheme = "https"
	}
	if x.proxied = contains(x.t.trustedProxies, x.peer); !x.proxied {
		return
	}
	first, _, _ := strings.Cut(x.r.Header.Get("X-Forwarded-Proto"), ",")
	switch strings.ToLower(strings.TrimSpace(first)) {
	case "http", "ws":
		x.scheme = "http"
	case "https", "wss":
		x.scheme = "https"
	}
	if x.forwardedFor() == "" {
		return
	}
	for _, hop := range slices.Backward(strings.Split(x.forwardedFor(), ",")) {
		if x.client = parseHop(hop); !contains(x.t.trustedProxies, x.client) {
			return
		}
	}
}

// parseHop accepts an address with or without a port. Otherwise it returns the zero Addr, which has none of the proxy's privileges.
func parseHop(text string) netip.Addr {
	text = strings.TrimSpace(text)
	a, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil {
		at, _ := netip.ParseAddrPort(text)
		a = at.Addr()
	}
	return a.Unmap().WithZone("")
}

func (x *exchange) forwardedFor() string { return strings.Join(x.r.Header["X-Forwarded-For"], ", ") }

// publicPort returns the port that the client has connected to, as far as that is known.
func (x *exchange) publicPort() uint16 {
	if (x.scheme == "https") != (x.r.TLS != nil) { // a proxy in front has another one
		return defaultPort(x.scheme)
	}
	return x.port.Public
}

func defaultPort(scheme string) uint16 {
	if scheme == "https" {
		return 443
	}
	return 80
}

// setForwardedHeaders tells the backend about the client, and removes whatever the client claims about itself.
func (x *exchange) setForwardedHeaders(header http.Header) {
	for name := range header {
		if isReserved(name, x.proxied) {
			delete(header, name)
		}
	}
	client := cmp.Or(x.client, x.peer).String()
	chain := client
	if before := x.forwardedFor(); x.proxied && before != "" {
		chain = before + ", " + x.peer.String()
	}
	header["X-Forwarded-For"] = []string{chain}
	header["X-Real-Ip"] = []string{client}
	header["X-Forwarded-Host"] = []string{x.r.Host}
	header["X-Forwarded-Proto"] = []string{x.scheme}
	header["X-Forwarded-Port"] = []string{strconv.Itoa(int(x.publicPort()))}
}

// isReserved reports whether a client may not set a header. Backends that follow CGI do not distinguish _ and . from -, and take
// Proxy for the variable HTTP_PROXY.
func isReserved(name string, trusted bool) bool {
	if strings.ContainsAny(name, "_.") {
		name, trusted = http.CanonicalHeaderKey(strings.ReplaceAll(strings.ReplaceAll(name, "_", "-"), ".", "-")), false
	}
	switch name {
	case "Proxy", "X-Real-Ip", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port":
		return true
	case "X-Forwarded-Scheme", "X-Forwarded-Ssl", "X-Forwarded-Prefix", "X-Forwarded-Server":
		return !trusted
	}
	return false
}

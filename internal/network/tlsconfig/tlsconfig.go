// Package tlsconfig configures the TLS versions and cipher suites of a process's listeners, and
// the key exchange within the cluster. The default suites have forward secrecy and do not use CBC,
// which has had several vulnerabilities (Lucky 13).
package tlsconfig

import (
	"crypto/tls"
	"fmt"
	"slices"

	cliflag "k8s.io/component-base/cli/flag"
)

// Options are the TLS options of a listener. The zero value means the defaults.
type Options struct {
	// MinVersion is the minimum version: TLS 1.2 by default.
	MinVersion uint16
	// CipherSuites are the cipher suites for TLS 1.2. Those for TLS 1.3 cannot be configured.
	CipherSuites []uint16
}

var defaults = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// ClusterCurves are the CurvePreferences for connections to the cluster's servers and nodes, which choose the first.
// By default, Go also makes a P-384 key for each handshake, and keeps 250 KiB of tables for that. With this list, a
// peer that needs one has to ask for it (RFC 8446, section 4.1.4).
var ClusterCurves = []tls.CurveID{tls.X25519MLKEM768, tls.CurveP384, tls.CurveP256}

// Parse parses the values of the flags tls-min-version ("VersionTLS12") and tls-cipher-suites
// (Go's names), as in upstream's components. Empty values mean the defaults.
func Parse(minVersion string, suites []string) (Options, error) {
	var o Options
	switch minVersion {
	case "", "VersionTLS12":
	case "VersionTLS13":
		o.MinVersion = tls.VersionTLS13
	default:
		return o, fmt.Errorf("tls-min-version: %q is neither VersionTLS12 nor VersionTLS13", minVersion)
	}
	ids, err := cliflag.TLSCipherSuites(suites)
	if err != nil {
		return o, fmt.Errorf("tls-cipher-suites: %w", err)
	}
	// Without it, clients cannot use HTTP/2 (RFC 9113, section 9.2.2).
	if len(ids) > 0 && !slices.Contains(ids, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256) && !slices.Contains(ids, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256) {
		return o, fmt.Errorf("tls-cipher-suites: HTTP/2 needs TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, add it")
	}
	o.CipherSuites = ids
	return o, nil
}

// Apply sets the options in the configuration of a listener.
func (o Options) Apply(c *tls.Config) *tls.Config {
	c.MinVersion, c.CipherSuites = max(o.MinVersion, tls.VersionTLS12), o.CipherSuites
	if len(c.CipherSuites) == 0 {
		c.CipherSuites = defaults
	}
	return c
}

package certificates

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/mail"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"skiff/internal/network/externalhttp"
)

// LetsEncrypt is the directory of the default CA.
const LetsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

// ACME configures certificates from a CA that implements RFC 8555.
type ACME struct {
	// Email is the contact of the account. Setting it turns ACME on, and accepts the CA's terms of service.
	Email string
	// Server is the URL of the CA's directory; "" means LetsEncrypt.
	Server string
	// CAFile has more roots for the TLS certificates of Server and DNSWebhook. Validate reads it into Roots.
	CAFile string `json:"-"`
	Roots  []byte
	// DNSWebhook is the URL of a service that publishes the records for dns-01, which is then the only challenge.
	DNSWebhook string
}

// Validate completes the options, and returns all mistakes.
func (a *ACME) Validate() (errs []error) {
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if a.Email == "" {
		if a.Server != "" && a.Server != LetsEncrypt || a.CAFile != "" || a.DNSWebhook != "" {
			bad("acme-email: must be set for the other settings of ACME to have an effect")
		}
	} else if parsed, err := mail.ParseAddress(a.Email); err != nil || parsed.Address != a.Email {
		bad("acme-email: %q is not an address like admin@example.com", a.Email)
	}
	a.Server = cmp.Or(a.Server, LetsEncrypt)
	if u, err := url.Parse(a.Server); err != nil || u.Scheme != "https" || u.Host == "" {
		bad("acme-server: %q is not a URL like %s", a.Server, LetsEncrypt)
	}
	if u, err := url.Parse(a.DNSWebhook); a.DNSWebhook != "" && (err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "") {
		bad("acme-dns-webhook: is not a URL like https://USER:PASSWORD@dns.example.com/acme") // without the value, which has a password
	}
	if a.CAFile != "" {
		var err error
		if a.Roots, err = os.ReadFile(a.CAFile); err != nil {
			bad("acme-ca-file: %w", err)
		} else if !x509.NewCertPool().AppendCertsFromPEM(a.Roots) {
			bad("acme-ca-file: %s contains no certificate in PEM", a.CAFile)
		}
	}
	return errs
}

// privateDomains are top-level domains for which no public CA issues certificates (RFC 6761, 6762 and 8375), and common ones that do not exist.
var privateDomains = []string{"arpa", "corp", "example", "home", "internal", "invalid", "lan", "local", "localdomain", "localhost", "test"}

// applies reports whether a host should get its certificate from ACME. r may be nil.
func (a *ACME) applies(host string, r *Request) bool {
	if a.Email == "" || r == nil || !r.Public || strings.HasPrefix(host, "*.") && a.DNSWebhook == "" {
		return false
	}
	_, tld, hasDot := strings.CutLast(host, ".")
	return a.Server != LetsEncrypt || hasDot && !slices.Contains(privateDomains, tld)
}

// obstacle returns the end of a sentence that says why a host for which ACME does not apply cannot use it, if that needs saying.
func (a *ACME) obstacle(host string, r *Request) string {
	switch {
	case a.Email == "" || !r.Public:
		return ""
	case strings.HasPrefix(host, "*.") && a.DNSWebhook == "":
		return ", and ACME needs --acme-dns-webhook for wildcards"
	}
	return ", and Let's Encrypt does not sign private names"
}

// httpClient returns the client for the CA and the webhook, which responds when the record has been published.
func (a *ACME) httpClient() *http.Client {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 30 * time.Second, IdleConnTimeout: 30 * time.Second}
	if len(a.Roots) > 0 {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM(a.Roots)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return &http.Client{Transport: externalhttp.LimitResponse(transport), Timeout: 5 * time.Minute}
}

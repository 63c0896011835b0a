package join

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"k8s.io/client-go/util/cert"

	"skiff/internal/pki"
)

// authoritiesPath is the path at which a server publishes its CAs without authentication.
const authoritiesPath = "/cacerts"

// maxAuthorities limits the size of the response of a server that is not trusted yet.
const maxAuthorities = 1 << 20

// fetchAuthority fetches the server's CAs and returns the one whose hash is in the token.
func fetchAuthority(ctx context.Context, dial dialer, server string, token pki.Token, clock *serverClock) (*x509.Certificate, error) {
	certs, err := fetchAuthorities(ctx, dial, server, clock)
	if err != nil {
		return nil, err
	}
	return matchToken(certs, server, token)
}

// fetchAuthorities fetches the CAs that a server publishes. The server is not trusted yet, so
// nothing secret is sent.
func fetchAuthorities(ctx context.Context, dial dialer, server string, clock *serverClock) ([]*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(_ context.Context, network, _ string) (net.Conn, error) {
			conn, err := dial(ctx, network, server)
			if err == nil {
				// RoundTrip returns when ctx is done, but leaves the handshake running, forever if
				// the server never answers.
				context.AfterFunc(ctx, func() { _ = conn.Close() })
			}
			return conn, err
		},
		// matchToken compares the result with the hash in the token.
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, ServerName: apiServerName},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+server+authoritiesPath, nil)
	if err != nil {
		return nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAuthorities))
	if err != nil {
		return nil, fmt.Errorf("read its CA: %w", err)
	}
	clock.observe(resp.Header)
	switch {
	case resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusTooManyRequests:
		return nil, fmt.Errorf("fetch its CA: %s", resp.Status)
	case resp.StatusCode != http.StatusOK:
		return nil, refused("https://%s is not a skiff server: it answers %s with %s; check --server", server, authoritiesPath, resp.Status)
	}
	certs, err := cert.ParseCertsPEM(body)
	if err != nil {
		return nil, refused("https://%s is not a skiff server: its answer to %s contains no certificate; check --server", server, authoritiesPath)
	}
	return certs, nil
}

// ErrOtherCluster is in the error about a token that names none of the server's CAs. Its text is the advice.
var ErrOtherCluster = errors.New("check --server, or create a new token on that server with `skiff token create`")

// matchToken returns the certificate whose hash is in the token.
func matchToken(certs []*x509.Certificate, server string, token pki.Token) (*x509.Certificate, error) {
	var errs []error
	for _, c := range certs {
		err := token.VerifyAuthority(c)
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}
	if len(errs) > 1 {
		errs = []error{errors.New("none of the server's CAs match the hash in the token: the token is for another cluster")}
	}
	return nil, refused("https://%s: %w; %w", server, errs[0], ErrOtherCluster)
}

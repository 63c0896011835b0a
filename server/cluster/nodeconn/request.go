package nodeconn

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
)

// Request sends a request to the kubelet API of a node. path may include a query. The caller closes the
// response's body.
func (c *Connector) Request(ctx context.Context, node, method, path string, body []byte) (*http.Response, error) {
	at, err := c.Node(ctx, node)
	if err != nil {
		return nil, err
	}
	to, err := url.Parse(at.Scheme + "://" + at.Host + path)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, to.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return at.Transport.RoundTrip(req)
}

// Do implements volumedata.Nodes.
func (c *Connector) Do(node string, req *http.Request) (*http.Response, error) {
	at, err := c.Node(req.Context(), node)
	if err != nil {
		return nil, err
	}
	req.URL.Scheme, req.URL.Host = at.Scheme, at.Host
	return c.to(node).data.RoundTrip(req)
}

// verifyAs verifies a certificate like package tls, for another name than the connection has asked for.
func verifyAs(name string, roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		options := x509.VerifyOptions{DNSName: name, Roots: roots, Intermediates: x509.NewCertPool()}
		for _, c := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(c)
		}
		_, err := state.PeerCertificates[0].Verify(options)
		return err
	}
}

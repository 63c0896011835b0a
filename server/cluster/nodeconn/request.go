package nodeconn

import (
	"bytes"
	"context"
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

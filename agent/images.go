package agent

import (
	"context"
	"errors"
	"net"
	"net/http"
)

// imageTransport sends the requests for images of other nodes to the current server. Each has a connection of its own,
// so that layers do not delay the node's lease.
func (a *Agent) imageTransport() http.RoundTripper {
	store := a.store
	return &http.Transport{
		DisableKeepAlives: true,
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if store.ServerDown() {
				return nil, errors.New("no server is available")
			}
			return a.identity.Dial(ctx, a.identity.Server(), "http/1.1")
		},
	}
}

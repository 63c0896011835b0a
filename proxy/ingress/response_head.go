package ingress

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptrace"
	"sync"

	"skiff/internal/network/connlimit"
)

// usualResponseHead is the length of a response's head that a request's slot has room for, in bytes.
const usualResponseHead = 4 << 10

// responseHead charges the head of a backend's response to the client's connection. A tenant can be both, and fill
// the proxy's memory with heads of short headers that never end.
type responseHead struct {
	client *connlimit.Conn

	mu            sync.Mutex
	read, charged int
	finished      bool
}

func (h *responseHead) watch(got httptrace.GotConnInfo) {
	conn := got.Conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if backend, ok := conn.(*backendConn); ok {
		backend.head.Store(h)
	}
}

// received assumes the worst of bytes from the backend until the head is finished. h may be nil.
func (h *responseHead) received(n int) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.finished {
		h.read += n
		h.charge(max(0, h.read-usualResponseHead) * connlimit.HeadGrowth)
	}
}

// finish charges what the head has become, until ctx ends. resp is nil after an error.
func (h *responseHead) finish(ctx context.Context, resp *http.Response) {
	h.mu.Lock()
	defer h.mu.Unlock()
	size := 0
	if resp != nil { // the proxy has a copy, and so has the server
		size = max(0, 2*connlimit.HeadSize("", resp.Header)-4*usualResponseHead)
	}
	h.finished = true
	if h.charge(size); size > 0 {
		context.AfterFunc(ctx, func() { h.client.Charge(-size) })
	}
}

func (h *responseHead) charge(size int) {
	h.client.Charge(size - h.charged)
	h.charged = size
}

package containerd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

const (
	// maxAttached limits the clients of one container. Each takes almost 1 MiB of this process, and
	// stays for as long as the container does not read its input.
	maxAttached = 8
	// detachDelay is the time that containerd has to pass on the last input of a client that has
	// gone, and to close the input of a container with stdinOnce.
	detachDelay = 2 * time.Second
)

// attachments counts the attached clients by container ID.
type attachments struct {
	mu      sync.Mutex
	clients map[string]int
}

// add changes the number of a container's clients, unless that would exceed maxAttached.
func (a *attachments) add(id string, n int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch n += a.clients[id]; {
	case n > maxAttached:
		return false
	case n == 0:
		delete(a.clients, id)
	case a.clients == nil:
		a.clients = map[string]int{id: n}
	default:
		a.clients[id] = n
	}
	return true
}

// Attach returns the URL of a stream that ends with ctx.
//
// containerd only notices that a client has closed its stream in an orderly way when the container
// next prints something. So each stream gets its own server, whose requests can be canceled.
func (r *runtimeService) Attach(ctx context.Context, req *runtimeapi.AttachRequest) (*runtimeapi.AttachResponse, error) {
	resp, err := call(ctx, req, r.d.services.cri.Attach)
	if err != nil {
		return nil, err
	}
	address, err := url.Parse(resp.Url)
	if err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for the stream: %w", err)
	}
	attached, detach := context.WithCancel(context.WithoutCancel(ctx))
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path != address.Path { // the token in it is the only authentication
			http.NotFound(w, q)
			return
		}
		if q.Header.Get("Upgrade") != "" { // other requests only use up the token
			if !r.d.attachments.add(req.ContainerId, 1) {
				http.Error(w, fmt.Sprintf("%d clients are attached to the container already, or wait for it to read their input", maxAttached), http.StatusTooManyRequests)
				return
			}
			defer r.d.attachments.add(req.ContainerId, -1)
		}
		r.d.services.streams.ServeHTTP(w, q.WithContext(attached))
	})}
	go server.Serve(l) // until it is closed
	context.AfterFunc(ctx, func() {
		time.AfterFunc(detachDelay, func() {
			server.Close()
			detach()
		})
	})
	address.Host = l.Addr().String()
	return &runtimeapi.AttachResponse{Url: address.String()}, nil
}

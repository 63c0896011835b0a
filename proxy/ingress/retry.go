package ingress

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// sendWithRetries makes the attempts that the route asks for (GEP-1731), and returns the result of the last one.
func (f *forwarding) sendWithRetries(r *http.Request, t *transports, preferred string) (*http.Response, error) {
	for left := f.route.Retry.Retries; ; left-- {
		resp, err := f.attempt(r, t, preferred)
		if left == 0 || !f.mayMultiply() || !f.shouldRetry(r, resp, err) {
			return resp, err
		}
		if err == nil {
			resp.Body.Close()
		}
		select {
		case <-time.After(wait.Jitter(f.route.Retry.Backoff, 1)):
		case <-r.Context().Done():
			return nil, context.Cause(r.Context())
		}
	}
}

// attempt sends a request to the preferred endpoint, or to the one after that which has failed.
func (f *forwarding) attempt(r *http.Request, t *transports, preferred string) (*http.Response, error) {
	next := slices.Collect(f.s.endpoints.of(f.backend).attempts(cmp.Or(f.chosen, preferred)))
	if len(next) == 0 {
		return nil, errNoEndpoints
	} else if len(next) > 1 && next[0].id == f.chosen {
		next = next[1:]
	}
	ctx := r.Context()
	if timeout := f.route.Retry.Timeout; timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, timeout)
		context.AfterFunc(r.Context(), cancel) // the response's body outlives this call
	}
	f.chosen = next[0].id
	return t.send(r.Clone(sendOnce(ctx)), f.backend, next[0])
}

// sentKey is the context key for an *atomic.Bool that is set when a request has been written.
type sentKey struct{}

var errConnectionLost = errors.New("the backend has closed the connection without a response")

// sendOnce returns the context for a request that the transport must not repeat by itself. After a lost connection, it
// would try all that are idle, without a pause, whatever the route says.
func sendOnce(ctx context.Context) context.Context {
	sent := new(atomic.Bool)
	return httptrace.WithClientTrace(context.WithValue(ctx, sentKey{}, sent), &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
}

// refuseRepetition is the Proxy of transports, because that is the only hook that can fail before each try.
func refuseRepetition(r *http.Request) (*url.URL, error) {
	if sent, ok := r.Context().Value(sentKey{}).(*atomic.Bool); ok && sent.Load() {
		return nil, errConnectionLost
	}
	return nil, nil
}

// shouldRetry is false for a status once there is a body, because bodies are streamed and not kept.
func (f *forwarding) shouldRetry(r *http.Request, resp *http.Response, err error) bool {
	if err != nil {
		return errors.Is(err, errNoEndpoints) || f.canRetry(r, err)
	}
	return f.body == nil && slices.Contains(f.route.Retry.Statuses, resp.StatusCode)
}

package ingress

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// sendWithRetries makes the attempts that the route asks for (GEP-1731), and returns the result of the last one.
func (f *forwarding) sendWithRetries(r *http.Request, t *transports, preferred string) (*http.Response, error) {
	for left := f.route.Retry.Retries; ; left-- {
		resp, err := f.attempt(r, t, preferred)
		if left == 0 || !f.shouldRetry(r, resp, err) {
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
	return t.send(r.Clone(ctx), f.backend, next[0])
}

// shouldRetry is false for a status once there is a body, because bodies are streamed and not kept.
func (f *forwarding) shouldRetry(r *http.Request, resp *http.Response, err error) bool {
	if err != nil {
		return errors.Is(err, errNoEndpoints) || f.canRetry(r, err)
	}
	return f.body == nil && slices.Contains(f.route.Retry.Statuses, resp.StatusCode)
}

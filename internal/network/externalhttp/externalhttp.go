// Package externalhttp creates HTTP clients for services outside the cluster, such as webhooks and
// token issuers. The clients limit the size of responses, and log when a service fails and
// recovers.
//
//	cfg, err := externalhttp.LoadKubeconfig("/etc/skiff/webhook.yaml", "authentication webhook", log)
package externalhttp

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"

	"k8s.io/apiserver/pkg/util/webhook"
	"k8s.io/client-go/rest"

	"skiff/internal/kube/configfile"
)

// maxAnswer is the size limit of a response, which contains keys, claims or a review.
const maxAnswer = 1 << 20

// LimitResponse returns a RoundTripper that truncates response bodies after 1 MiB.
func LimitResponse(next http.RoundTripper) http.RoundTripper { return limitedTransport{next} }

type limitedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (l limitedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.LimitReader(resp.Body, maxAnswer), resp.Body}
	return resp, nil
}

// LoadKubeconfig returns the client configuration from a kubeconfig file. what is the service's
// name in log messages.
func LoadKubeconfig(file, what string, log *slog.Logger) (*rest.Config, error) {
	if err := configfile.CheckKubeconfig(file); err != nil {
		return nil, err
	}
	cfg, err := webhook.LoadKubeconfig(file, nil)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return LimitResponse(&outageLogger{next: next, log: log, what: what, host: cfg.Host})
	})
	return cfg, nil
}

// outageLogger logs when a service starts to fail and when it has recovered. It does not log every
// failed request, because any client can cause many of them.
type outageLogger struct {
	next       http.RoundTripper
	log        *slog.Logger
	what, host string
	down       atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (o *outageLogger) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := o.next.RoundTrip(req)
	down := err != nil || isFailure(resp.StatusCode)
	switch {
	case o.down.Swap(down) == down:
	case err != nil:
		o.log.Warn("the "+o.what+" is unreachable", "url", o.host, "err", err)
	case down:
		o.log.Warn("the "+o.what+" returns errors", "url", o.host, "status", resp.Status)
	default:
		o.log.Info("the "+o.what+" has recovered", "url", o.host)
	}
	return resp, err
}

// isFailure reports whether a status means that the service fails for all requests: it has an
// error, or the URL or the credentials in the configuration are wrong. Other statuses can be the
// response to the data of one client.
func isFailure(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed:
		return true
	}
	return status >= http.StatusInternalServerError || status/100 == 3
}

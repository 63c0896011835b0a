package api

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/warning"

	"skiff/internal/protocol/imageshare"
	"skiff/internal/protocol/networkpolicy"
	"skiff/internal/tracing"
	"skiff/server/api/flowcontrol"
	"skiff/server/auth/audit"
	"skiff/server/registry"
)

// call is the state of one request while the server handles it.
type call struct {
	s     *Server
	w     http.ResponseWriter
	r     *http.Request
	rec   recorder
	ctx   context.Context
	start time.Time
	// waited is the time that the request has spent in queues and webhooks.
	waited atomic.Int64

	info     *request.RequestInfo
	long     bool // long-running: watch, exec, ...
	user     user.Info
	sender   user.Info // the authenticated user, even if the request impersonates another one
	own      bool      // sent by this process, in memory
	proxied  bool      // through a front proxy
	record   *audit.Record
	span     tracing.Span
	decision string // of the authorizer, with its reason
	reason   string
	failure  *metav1.Status
	sent     bool // the client has sent a body
	warnings warnings
	values   url.Values // the parsed query, nil if there is none

	endpoint *endpoint
	sub      *registry.Subresource
	// proxy is set if an aggregated API server serves the request.
	proxy Proxy
	// remote is set for requests that arrived over a connection, not from this process.
	remote bool
	flow   flowcontrol.Request
	in     receivedBody
	// transient and lasting are the request's reservations in the server's budgets.
	transient, lasting reservation
	// weight is that of the heaviest thing that the request has decoded.
	weight int64
	// turn is where the request has a turn, and endSpike ends its spike. Both may be nil.
	turn     chan struct{}
	endSpike func()
	// stream is set for a watch. It takes over when the call returns.
	stream *stream
}

func (c *call) setHeaders() {
	h := c.w.Header()
	h.Set("Audit-Id", audit.ID(c.r))
	h.Set("Cache-Control", "no-cache, private")
}

// resolve parses the request's URL.
func (c *call) resolve() error {
	c.ctx = c.r.Context()
	_, inside := request.UserFrom(c.ctx)
	c.remote = !inside
	if c.r.URL.RawQuery != "" {
		c.values = c.r.URL.Query()
	}
	info, err := requestInfo(c.r, c.values)
	c.info = info
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	c.long = longRunning(info)
	c.warnings.header = c.w.Header()
	c.ctx = warning.WithWarningRecorder(request.WithRequestInfo(c.ctx, info), &c.warnings)
	return nil
}

func longRunning(info *request.RequestInfo) bool {
	if !info.IsResourceRequest {
		return strings.HasPrefix(info.Path, "/debug/pprof/") || info.Path == networkpolicy.Path || strings.HasPrefix(info.Path, imageshare.Path)
	}
	switch info.Verb {
	case "watch", "proxy":
		return true
	}
	switch info.Subresource {
	case "attach", "exec", "proxy", "log", "portforward":
		return true
	}
	return false
}

// logPanic logs a panic with its stack. It panics again with http.ErrAbortHandler, which net/http
// uses to abort a connection.
func (s *Server) logPanic(p any, where ...any) {
	if p == http.ErrAbortHandler { //nolint:errorlint // as net/http compares it
		panic(p)
	}
	s.cfg.Logger.Error("request panicked", append(where, "err", fmt.Sprint(p), "stack", string(debug.Stack()))...)
}

// finish ends every call, even if it panicked. A call that became a stream is ended by the stream.
func (c *call) finish() {
	// Deferred, because an aborted response panics again.
	defer c.lasting.release()
	defer c.transient.release()
	defer c.endHeavyWork()
	defer c.dropBody()
	if p := recover(); p != nil {
		c.record.Panic()
		c.record = nil
		c.s.logPanic(p, "verb", c.r.Method, "path", c.r.URL.Path)
		if c.rec.code == 0 {
			http.Error(c.w, "This request caused apiserver to panic. Look in the logs for details.", http.StatusInternalServerError)
		}
	}
	code := cmp.Or(c.rec.code, http.StatusOK)
	c.endTrace(code)
	if c.stream != nil {
		return
	}
	c.auditEnd(code)
	c.s.metrics.observe(c, code)
}

// recorder records the status code of the response.
type recorder struct {
	http.ResponseWriter
	code   int
	record *audit.Record
	// beforeHeader changes each header just before it is sent. Proxies replace and clear what is set earlier. It may
	// be nil.
	beforeHeader func(http.Header)
}

func (r *recorder) finishHeader() {
	if r.beforeHeader != nil && r.code < http.StatusOK {
		r.beforeHeader(r.Header())
	}
}

func (r *recorder) WriteHeader(code int) {
	r.finishHeader()
	if r.code == 0 || r.code < http.StatusOK {
		r.code = code
	}
	if code >= http.StatusOK {
		r.record.Respond(code)
	}
	r.ResponseWriter.WriteHeader(code)
}

func (r *recorder) Write(b []byte) (int, error) {
	if r.code < http.StatusOK {
		r.finishHeader()
		r.code = http.StatusOK
		r.record.Respond(r.code)
	}
	return r.ResponseWriter.Write(b)
}

// Flush implements http.Flusher.
func (r *recorder) Flush() {
	r.finishHeader()
	if f, ok := r.ResponseWriter.(http.Flusher); ok {
		f.Flush()
	}
}

// Hijack implements http.Hijacker.
func (r *recorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	h, ok := r.ResponseWriter.(http.Hijacker)
	if !ok {
		return nil, nil, errors.New("the connection does not support hijacking")
	}
	r.code = http.StatusSwitchingProtocols
	r.record.Respond(r.code)
	return h.Hijack()
}

// Unwrap returns the underlying writer for http.ResponseController.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

const (
	warningsTotal = 4 * 1024 // runes in all Warning headers before texts are truncated
	warningsEach  = 256      // runes of each truncated text
)

// warnings writes Warning headers (RFC 7234, section 5.5) with code 299 and agent "-".
type warnings struct {
	header  http.Header
	texts   []string
	written int
	cutting bool
}

// AddWarning implements warning.Recorder.
func (w *warnings) AddWarning(agent, text string) {
	if text == "" || w.header == nil || w.cutting && w.written >= warningsTotal {
		return // the limit is reached, and a request can cause very many warnings
	}
	if slices.Contains(w.texts, text) {
		return
	}
	w.texts = append(w.texts, text)
	if w.cutting {
		w.write(agent, cut(text))
		return
	}
	if w.written+utf8.RuneCountInString(text) <= warningsTotal {
		w.write(agent, text)
		return
	}
	w.cutting, w.written = true, 0
	w.header.Del("Warning")
	for _, t := range w.texts {
		w.write(agent, cut(t))
	}
}

func (w *warnings) write(agent, text string) {
	if h, err := utilnet.NewWarningHeader(299, agent, text); err == nil {
		w.written += utf8.RuneCountInString(text)
		w.header.Add("Warning", h)
	}
}

func cut(text string) string {
	if utf8.RuneCountInString(text) <= warningsEach {
		return text
	}
	return string([]rune(text)[:warningsEach])
}

package ingress

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// watchdog cancels a request when its backend takes too long.
type watchdog struct {
	cancel context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer
	// responded means that the rest of the request's body no longer sets the timer.
	responded bool
}

// set restarts the timer, or stops it for 0.
func (w *watchdog) set(timeout time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setLocked(timeout)
}

func (w *watchdog) setLocked(timeout time.Duration) {
	switch {
	case w.timer == nil && timeout > 0:
		w.timer = time.AfterFunc(timeout, func() { w.cancel(context.DeadlineExceeded) })
	case timeout > 0:
		w.timer.Reset(timeout)
	case w.timer != nil:
		w.timer.Stop()
	}
}

// setForRequest is like set, until finishRequest.
func (w *watchdog) setForRequest(timeout time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.responded {
		w.setLocked(timeout)
	}
}

func (w *watchdog) finishRequest() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.responded = true
	w.setLocked(0)
}

// requestBody is the body as the transport reads it, on a goroutine that can outlive the handler.
type requestBody struct {
	f      *forwarding
	source io.Reader
	// canPause is true for gRPC, whose streams may be silent for any time.
	canPause bool

	mu sync.Mutex
	// control is nil after the end of the body or of the handler.
	control           *http.ResponseController
	touched, detached bool
	err               error
}

func newRequestBody(f *forwarding) *requestBody {
	b := &requestBody{
		f: f, source: f.r.Body, control: http.NewResponseController(f.w),
		canPause: f.r.ProtoMajor == 2 && strings.HasPrefix(f.r.Header.Get("Content-Type"), "application/grpc"),
	}
	if limit := f.route.MaxBodySize; limit > 0 {
		b.source = http.MaxBytesReader(nil, f.r.Body, limit)
	}
	return b
}

// Read gives the client stallTimeout. That time does not count against the backend.
func (b *requestBody) Read(p []byte) (int, error) {
	b.f.watchdog.setForRequest(0)
	b.mu.Lock()
	if b.detached {
		b.mu.Unlock()
		return 0, http.ErrBodyReadAfterClose
	}
	if b.touched = true; b.control != nil && !b.canPause {
		_ = b.control.SetReadDeadline(time.Now().Add(stallTimeout)) // fails only if the connection is closed
	}
	b.mu.Unlock()
	n, err := b.source.Read(p)
	b.mu.Lock()
	if b.control != nil && (err == nil || err == io.EOF) {
		_ = b.control.SetReadDeadline(time.Time{})
	}
	if err == io.EOF {
		b.control = nil // net/http now reads in the background, and would take a timeout for the client's end
	} else if err != nil {
		b.err = err
	}
	b.mu.Unlock()
	b.f.watchdog.setForRequest(b.f.route.Timeouts.Response)
	return n, err
}

// Close leaves an untouched body for the next attempt. Otherwise it interrupts a Read of an HTTP/2 stream, which the transport waits for.
func (b *requestBody) Close() error {
	if b.isTouched() && b.f.r.ProtoMajor == 2 {
		return b.f.r.Body.Close()
	}
	return nil
}

// detach is called when the handler returns. net/http then reads the rest of a small body, for which the client has little time.
func (b *requestBody) detach() {
	b.f.watchdog.finishRequest()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.control != nil && b.f.r.ProtoMajor == 1 {
		_ = b.control.SetReadDeadline(time.Now().Add(time.Second))
	}
	b.control, b.detached = nil, true
}

// isPending reports whether the client has more to send. b may be nil.
func (b *requestBody) isPending() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.control != nil
}

func (b *requestBody) isTouched() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.touched
}

// failure returns the error of the client's body, if any. b may be nil.
func (b *requestBody) failure() error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// responseBody limits the time for each Read.
type responseBody struct {
	io.ReadCloser
	watchdog *watchdog
	timeout  time.Duration
}

func (b *responseBody) Read(p []byte) (int, error) {
	b.watchdog.set(b.timeout)
	defer b.watchdog.set(0)
	return b.ReadCloser.Read(p)
}

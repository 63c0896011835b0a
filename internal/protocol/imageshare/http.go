package imageshare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"skiff/internal/printable"
)

const (
	// maxRequest limits the body of a request in bytes.
	maxRequest = 4 << 10
	// ioTimeout is how long a client may take to send its request, or to read a part of the response.
	ioTimeout = 30 * time.Second
)

// StatusError is an answer other than 200 OK.
type StatusError struct {
	Code    int
	Message string
}

// Error implements error.
func (e *StatusError) Error() string { return e.Message }

// Errorf returns a StatusError.
func Errorf(code int, format string, args ...any) error {
	return &StatusError{code, fmt.Sprintf(format, args...)}
}

// Call sends a request with post, and returns the body of the response, which must begin within the timeout. Other
// answers than 200 OK are a *StatusError.
func Call(ctx context.Context, timeout time.Duration, r Request, post func(ctx context.Context, body []byte) (*http.Response, error)) (io.ReadCloser, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(timeout, cancel)
	resp, err := post(ctx, body)
	if err == nil && resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 256)) // the code is enough
		resp.Body.Close()
		err = &StatusError{resp.StatusCode, printable.Text(strings.TrimSpace(string(text)))}
	}
	if !timer.Stop() && err != nil {
		err = fmt.Errorf("no answer within %v", timeout)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return response{resp.Body, cancel}, nil
}

// response is the body of a response. Close also ends the request.
type response struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close implements io.Closer.
func (r response) Close() error {
	r.cancel()
	return r.ReadCloser.Close()
}

// Serve reads the Request, and calls handle with it. handle may only return an error before it has written anything.
// Errors other than a *StatusError become 502 Bad Gateway.
func Serve(w http.ResponseWriter, r *http.Request, handle func(Request) error) {
	req, err := read(w, r)
	if err == nil {
		err = handle(req)
	}
	if err == nil {
		return
	}
	code := http.StatusBadGateway
	if status, ok := errors.AsType[*StatusError](err); ok && status.Code >= http.StatusBadRequest && status.Code < 600 {
		code = status.Code
	}
	http.Error(w, err.Error(), code)
}

func read(w http.ResponseWriter, r *http.Request) (req Request, err error) {
	if r.Method != http.MethodPost {
		return req, Errorf(http.StatusMethodNotAllowed, "only POST is allowed")
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(ioTimeout)) // only real connections have deadlines
	// net/http notices that a client has gone only after the end of the body was read.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err == nil {
		_ = control.SetReadDeadline(time.Time{})
		err = json.Unmarshal(body, &req)
	}
	if err != nil {
		return req, Errorf(http.StatusBadRequest, "read the request: %v", err)
	}
	return req, nil
}

// Flush sends what has been written, or at least the headers.
func Flush(w http.ResponseWriter) {
	_ = http.NewResponseController(w).Flush() // the request's context ends if the client has gone
}

// Reply sends a message at once.
func Reply(w http.ResponseWriter, message any) {
	_ = json.NewEncoder(w).Encode(message) // see Flush
	Flush(w)
}

// Send sends content until it ends or fails, or the client stops reading. It returns the number of bytes. Clients
// know the size, so they notice if something is missing.
func Send(w http.ResponseWriter, content io.Reader) int64 {
	w.Header().Set("Content-Type", "application/octet-stream")
	Flush(w)
	n, _ := io.Copy(impatientWriter{w}, content)
	return n
}

// impatientWriter fails if the client reads nothing.
type impatientWriter struct{ w http.ResponseWriter }

// Write implements io.Writer.
func (i impatientWriter) Write(p []byte) (int, error) {
	control := http.NewResponseController(i.w)
	_ = control.SetWriteDeadline(time.Now().Add(ioTimeout)) // only real connections have deadlines
	defer control.SetWriteDeadline(time.Time{})
	n, err := i.w.Write(p)
	Flush(i.w)
	return n, err
}

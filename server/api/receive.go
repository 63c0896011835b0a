package api

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// maxBody is the size limit of a request body, the same as upstream's.
	maxBody = 3 << 20
	// firstRead is the size limit of the first buffer for a body, regardless of its Content-Length.
	firstRead = 16 << 10
)

// receivedBody is a request's body, or the error of reading it.
type receivedBody struct {
	data []byte
	err  error
	// offset is the number of bytes that Read has returned.
	offset int
}

// receive reads the request body before the request takes a seat, so that a slow client does not
// block others. Errors are returned when the body is used.
func (c *call) receive() {
	if c.long || c.r.Body == nil || c.r.ContentLength == 0 {
		return
	}
	switch c.r.Method {
	case http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete:
		c.in.data, c.in.err = c.read()
	}
	if c.endpoint == nil { // the handler reads from r.Body
		c.r.Body = io.NopCloser(&c.in)
	}
}

// Read implements io.Reader. It returns the received data, and then the error.
func (r *receivedBody) Read(p []byte) (int, error) {
	n := copy(p, r.data[r.offset:])
	r.offset += n
	switch {
	case n > 0 || len(p) == 0:
		return n, nil
	case r.err != nil:
		return 0, r.err
	}
	return 0, io.EOF
}

// readBody returns the request body that receive has read.
func (c *call) readBody() ([]byte, error) {
	c.sent = c.sent || c.r.Body != nil && c.r.ContentLength != 0
	return c.in.data, c.in.err
}

// dropBody lets go of the body of a finished request. The call itself may be reachable until its deadline, through the
// timer of its context: the runtime only removes stopped timers when they are a quarter of all, and each watch has one.
func (c *call) dropBody() {
	if c.endpoint != nil { // other handlers may pass r.Body to goroutines
		c.in = receivedBody{}
	}
}

func (c *call) read() ([]byte, error) {
	length := c.r.ContentLength
	if length > maxBody {
		return nil, tooLarge()
	}
	size := int64(firstRead)
	if length > 0 && (length < size || !c.remote) {
		size = length
	}
	var data []byte
	for {
		// Memory is allocated for what has arrived, not for what Content-Length announces.
		if !c.transient.add(size - int64(cap(data))) {
			return nil, c.tooMany()
		}
		data = append(make([]byte, 0, size), data...)
		n, err := io.ReadFull(c.r.Body, data[len(data):size])
		data = data[:len(data)+n]
		switch {
		case length < 0 && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)):
			return data, c.receivedAll()
		case err != nil:
			return nil, c.bodyError(err)
		case int64(len(data)) == length:
			return data, c.receivedAll()
		case len(data) > maxBody:
			return nil, tooLarge()
		}
		if size = min(4*size, maxBody+1); length > 0 {
			size = min(size, length)
		}
	}
}

// receivedAll removes the read deadline of an HTTP/1.1 connection. From now on, the HTTP server
// reads from the connection to detect that the client is gone.
func (c *call) receivedAll() error {
	if c.remote && c.r.ProtoMajor == 1 {
		_ = http.NewResponseController(c.rec.ResponseWriter).SetReadDeadline(time.Time{})
	}
	return nil
}

func tooLarge() error {
	return apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("limit is %d", maxBody))
}

func (c *call) bodyError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return &apierrors.StatusError{ErrStatus: metav1.Status{
			Status: metav1.StatusFailure, Code: http.StatusRequestTimeout, Reason: metav1.StatusReasonTimeout,
			Message: fmt.Sprintf("the request body was not received within %v", c.s.cfg.RequestTimeout), Details: &metav1.StatusDetails{},
		}}
	}
	return apierrors.NewBadRequest(fmt.Sprintf("reading the request body: %v", err))
}

package backupjob

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
	"golang.org/x/net/netutil"

	"skiff/internal/files/objectstore"
)

const (
	// maxRequests bounds the requests of a job at a time, and maxResult its Result in bytes.
	maxRequests, maxResult = 6, 512 << 10
	// maxSilence is for how long a job may make no request. One that gets on reports its Progress each second.
	maxSilence = 30 * time.Minute
)

func sessionConfig() *yamux.Config {
	c := yamux.DefaultConfig()
	c.AcceptBacklog, c.LogOutput, c.ConnectionWriteTimeout, c.StreamOpenTimeout = maxRequests, io.Discard, time.Minute, 0
	c.MaxStreamWindowSize = 1 << 20
	return c
}

// Serve gives the job at the other end of conn access to a store, and returns its result. It closes conn. progress may be nil.
func Serve(ctx context.Context, conn io.ReadWriteCloser, s objectstore.Store, progress func(Progress)) (Result, error) {
	session, err := yamux.Server(conn, sessionConfig())
	if err != nil {
		return Result{}, errors.Join(err, conn.Close())
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	context.AfterFunc(ctx, func() { session.Close() })
	silence := time.AfterFunc(maxSilence, func() { cancel(fmt.Errorf("skiff-backup has made no progress for %s", maxSilence)) })
	defer silence.Stop()

	var result atomic.Pointer[Result]
	var serving sync.RWMutex
	handler := func(w http.ResponseWriter, r *http.Request) {
		serving.RLock()
		defer serving.RUnlock()
		var reported struct {
			Progress
			Result
		}
		switch silence.Reset(maxSilence); {
		case ctx.Err() != nil:
			panic(http.ErrAbortHandler)
		case r.URL.Path == "/files":
			objectstore.Handler(s).ServeHTTP(w, r)
		case json.NewDecoder(io.LimitReader(r.Body, maxResult)).Decode(&reported) != nil:
			cancel(errors.New("skiff-backup has sent an invalid result"))
		case r.URL.Path == "/result":
			result.Store(&reported.Result)
		case progress != nil:
			progress(reported.Progress)
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(handler), MaxHeaderBytes: 4 << 10, BaseContext: func(net.Listener) context.Context { return ctx }}
	listener := netutil.LimitListener(session, maxRequests)
	context.AfterFunc(ctx, func() { listener.Close() })
	_ = server.Serve(listener) // until the connection ends, which is when the node has cleaned up
	cancel(errors.New("the connection was lost, or skiff-backup was killed; see the node's log"))
	serving.Lock() // nothing uses the store after this
	defer serving.Unlock()
	switch r := result.Load(); {
	case r == nil:
		return Result{}, context.Cause(ctx)
	case r.Error != "":
		return Result{}, fmt.Errorf("%.600s", r.Error)
	default:
		return *r, nil
	}
}

// Session is the program's end of the connection to Serve.
type Session struct {
	transport *http.Transport
	// Closed is closed with the connection.
	Closed <-chan struct{}
}

// Connect begins a session.
func Connect(conn io.ReadWriteCloser) (*Session, error) {
	session, err := yamux.Client(conn, sessionConfig())
	if err != nil {
		return nil, err
	}
	return &Session{Closed: session.CloseChan(), transport: &http.Transport{
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return session.Open() },
		MaxConnsPerHost: maxRequests - 1, MaxIdleConnsPerHost: maxRequests, WriteBufferSize: 64 << 10, DisableCompression: true,
	}}, nil
}

func (s *Session) do(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://server"+path, body)
	if err != nil {
		return nil, err
	}
	return s.transport.RoundTrip(req)
}

// Store returns the store that the server gives to the job.
func (s *Session) Store() objectstore.Store {
	return objectstore.Client{Do: func(ctx context.Context, method string, query url.Values, body io.Reader) (*http.Response, error) {
		return s.do(ctx, method, "/files?"+query.Encode(), body)
	}}
}

// Report sends the job's progress.
func (s *Session) Report(ctx context.Context, p Progress) error { return s.post(ctx, "/progress", p) }

// Finish sends the job's result.
func (s *Session) Finish(ctx context.Context, r Result) error { return s.post(ctx, "/result", r) }

func (s *Session) post(ctx context.Context, path string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	resp, err := s.do(ctx, http.MethodPost, path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

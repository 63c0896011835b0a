package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"skiff/internal/host/userlimit"
)

// Server serves a Service on a Unix socket that only root can open.
type Server struct {
	http *http.Server
	done chan struct{}
}

// Listen serves on the socket at path until Close.
func Listen(path string, s Service) (*Server, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o711); err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen for image commands: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	srv := &Server{http: &http.Server{Handler: handler(s), ReadHeaderTimeout: 10 * time.Second}, done: make(chan struct{})}
	go func() {
		defer close(srv.done)
		_ = srv.http.Serve(userlimit.Listen(l)) // returns http.ErrServerClosed after Close
	}()
	return srv, nil
}

// Close aborts commands in progress and removes the socket.
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.done
	return err
}

// errorTrailer has the error of an export that had begun.
const errorTrailer = "Skiff-Error"

func handler(s Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /images", func(w http.ResponseWriter, r *http.Request) {
		list, err := s.ImageList(r.Context())
		reply(w, list, err)
	})
	mux.HandleFunc("POST /import", func(w http.ResponseWriter, r *http.Request) {
		found, err := s.ImportImages(r.Context(), r.Body, r.URL.Query()["name"])
		reply(w, found, err)
	})
	mux.HandleFunc("POST /pull", call(s.PullImage))
	mux.HandleFunc("POST /remove", call(s.RemoveImages))
	mux.HandleFunc("POST /export", func(w http.ResponseWriter, r *http.Request) {
		var req ExportRequest
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			reply(w, nil, err)
			return
		}
		w.Header().Set("Trailer", errorTrailer)
		out := &startedWriter{ResponseWriter: w}
		err := s.ExportImages(r.Context(), out, req)
		if err != nil && !out.started {
			w.Header().Del("Trailer")
			reply(w, nil, err)
		} else if err != nil {
			w.Header().Set(errorTrailer, err.Error())
		}
	})
	return mux
}

// startedWriter remembers whether anything was written.
type startedWriter struct {
	http.ResponseWriter
	started bool
}

func (w *startedWriter) Write(p []byte) (int, error) {
	w.started = true
	return w.ResponseWriter.Write(p)
}

// call returns a handler for a method whose request and result are JSON.
func call[Q, R any](method func(context.Context, Q) (R, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req Q
		err := json.NewDecoder(r.Body).Decode(&req)
		if err != nil {
			reply(w, nil, err)
			return
		}
		result, err := method(r.Context(), req)
		reply(w, result, err)
	}
}

func reply(w http.ResponseWriter, v any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}

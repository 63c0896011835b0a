package localvolume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"golang.org/x/sys/unix"

	"skiff/internal/protocol/volumeapi"
)

// ServeHTTP handles the requests of package volumeapi.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.Method + " " + r.URL.Path {
	case "GET " + volumeapi.Path:
		inventory, err := m.Inventory()
		Respond(w, inventory, err)
	case "POST " + volumeapi.Path:
		Serve(w, r, m.Ensure)
	case "POST " + volumeapi.DeletePath:
		Serve(w, r, WithoutResponse(m.Delete))
	case "POST " + volumeapi.UndeletePath:
		Serve(w, r, m.Undelete)
	case "POST " + volumeapi.PurgePath:
		Serve(w, r, WithoutResponse(m.Purge))
	default:
		http.Error(w, "the node does not support this request: upgrade the servers", http.StatusMethodNotAllowed)
	}
}

// Serve answers a request in JSON with the result of handle.
func Serve[Request, Response any](w http.ResponseWriter, r *http.Request, handle func(context.Context, Request) (Response, error)) {
	var req Request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, volumeapi.MaxMessage)).Decode(&req); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	resp, err := handle(r.Context(), req)
	Respond(w, resp, err)
}

// WithoutResponse adapts a function to Serve.
func WithoutResponse[Request any](handle func(context.Context, Request) error) func(context.Context, Request) (struct{}, error) {
	return func(ctx context.Context, req Request) (struct{}, error) { return struct{}{}, handle(ctx, req) }
}

// Respond writes a response in JSON, or an error with the status that package volumeapi has for it.
func Respond(w http.ResponseWriter, resp any, err error) {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		http.Error(w, err.Error(), cmp.Or(volumeapi.StatusOf(err), http.StatusInternalServerError))
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(resp) // the server has disconnected
	}
}

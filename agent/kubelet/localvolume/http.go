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
		respond(w, inventory, err)
	case "POST " + volumeapi.Path:
		serve(w, r, m.Ensure)
	case "POST " + volumeapi.DeletePath:
		serve(w, r, withoutResponse(m.Delete))
	case "POST " + volumeapi.UndeletePath:
		serve(w, r, m.Undelete)
	case "POST " + volumeapi.PurgePath:
		serve(w, r, withoutResponse(m.Purge))
	default:
		http.Error(w, "the node does not support this request: upgrade the servers", http.StatusMethodNotAllowed)
	}
}

func serve[Request, Response any](w http.ResponseWriter, r *http.Request, handle func(context.Context, Request) (Response, error)) {
	var req Request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, volumeapi.MaxMessage)).Decode(&req); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	resp, err := handle(r.Context(), req)
	respond(w, resp, err)
}

func withoutResponse[Request any](handle func(context.Context, Request) error) func(context.Context, Request) (struct{}, error) {
	return func(ctx context.Context, req Request) (struct{}, error) { return struct{}{}, handle(ctx, req) }
}

func respond(w http.ResponseWriter, resp any, err error) {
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

// Package adminapi implements skiff's own endpoints below /skiff/v1. The skiff commands use them
// for everything that is not a Kubernetes object. Responses are JSON, and errors are a Status, as
// in the Kubernetes API. Access is controlled by the authorizer, through permissions for these
// paths.
//
//	http.Handle(Path, adminapi.Handler(func(r *http.Request) (any, error) { ... }))
package adminapi

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxRequest is the maximum size of a request body in bytes.
const maxRequest = 64 << 10

// Handler responds with the result of answer as JSON, or with no content if it is nil. An error
// that is not a Status becomes 503 Service Unavailable.
func Handler(answer func(r *http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v, err := answer(r)
		switch {
		case err != nil:
			WriteError(w, err)
		case v == nil:
			w.WriteHeader(http.StatusNoContent)
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(v) // the client has disconnected
		}
	})
}

// WriteError responds with the Status of an error.
func WriteError(w http.ResponseWriter, err error) {
	known, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		known = apierrors.NewServiceUnavailable(err.Error())
	}
	status := known.Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(status.Code))
	_ = json.NewEncoder(w).Encode(status) // the client has disconnected
}

// Decode decodes the JSON object in the request's body into v.
func Decode(r *http.Request, v any) error {
	if err := json.NewDecoder(io.LimitReader(r.Body, maxRequest)).Decode(v); err != nil {
		return apierrors.NewBadRequest("the body must be a JSON object: " + err.Error())
	}
	return nil
}

// ErrMethod returns the error for an unsupported method or path.
func ErrMethod(r *http.Request) error {
	return apierrors.NewBadRequest(r.Method + " is not supported for " + r.URL.Path)
}

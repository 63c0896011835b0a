package carotation

import (
	"errors"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/pki"
	"skiff/server/api/adminapi"
)

// Path is the path at which administrators get the progress of a CA rotation (GET, a
// StatusResponse), and start or finish one (POST, with a Request).
const Path = "/skiff/v1/authorities"

// ReplacePath is the path at which administrators start the replacement of all keys (POST). Earlier versions do not
// serve it, so they cannot mistake that for a rotation.
const ReplacePath = Path + "/replace-all"

// Request requests the next step of a rotation.
type Request struct {
	// Finish retires the former CAs. Otherwise, a new rotation starts.
	Finish bool `json:"finish,omitempty"`
	// Force finishes even if some servers or nodes do not have the new CAs. They are then locked
	// out.
	Force bool `json:"force,omitempty"`
}

// StatusResponse describes the progress of a rotation.
type StatusResponse struct {
	Status
	// Certificates are the certificates of the server that responds.
	Certificates []pki.Leaf `json:"certificates"`
}

// ServeHTTP serves Path and ReplacePath.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	adminapi.Handler(m.answer).ServeHTTP(w, r)
}

func (m *Manager) answer(r *http.Request) (any, error) {
	var err error
	switch {
	case r.Method == http.MethodGet:
	case r.Method == http.MethodPost && r.URL.Path == ReplacePath:
		err = m.ReplaceAll(r.Context())
	case r.Method == http.MethodPost:
		var request Request
		if err := adminapi.Decode(r, &request); err != nil {
			return nil, err
		}
		if request.Finish {
			err = m.Finish(r.Context(), request.Force)
		} else {
			err = m.Rotate(r.Context())
		}
	default:
		return nil, adminapi.ErrMethod(r)
	}
	var status *Status
	if err == nil {
		status, err = m.Status(r.Context())
	}
	if errors.Is(err, ErrNotNow) {
		err = apierrors.NewBadRequest(err.Error())
	}
	if err != nil {
		return nil, err
	}
	return StatusResponse{*status, m.cfg.PKI.Leaves()}, nil
}

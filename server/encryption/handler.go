package encryption

import (
	"io"
	"log/slog"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/api/adminapi"
)

// Path is the path at which administrators get the state of encryption (GET, a StatusResponse) and
// rotate the keys (POST, with a RotateRequest).
const Path = "/skiff/v1/encryption"

// RecoveryKeyPath is the path at which administrators get the recovery key as plain text. The
// method is POST, so that read-only permissions do not suffice.
const RecoveryKeyPath = Path + "/recovery-key"

// StatusResponse describes how Secrets are encrypted.
type StatusResponse struct {
	Status
	// Unknown lists the Resources that the cluster does not have, for example because their
	// CustomResourceDefinition is missing.
	Unknown []string `json:"unknown,omitempty"`
}

// RotateRequest selects the keys to rotate.
type RotateRequest struct {
	// KEK also rotates the key-encryption key, not only the data key.
	KEK bool `json:"kek,omitempty"`
}

// Handler serves Path. known reports whether the API serves a resource.
func (k *Keys) Handler(known func(schema.GroupResource) bool) http.Handler {
	return adminapi.Handler(func(r *http.Request) (any, error) {
		switch r.Method {
		case http.MethodGet:
		case http.MethodPost:
			var request RotateRequest
			if err := adminapi.Decode(r, &request); err != nil {
				return nil, err
			}
			if err := k.Rotate(r.Context(), request.KEK); err != nil {
				return nil, err
			}
			slog.Info("rotating the encryption keys", "key-encryption-key", request.KEK)
		default:
			return nil, adminapi.ErrMethod(r)
		}
		status, err := k.Status(r.Context())
		if err != nil {
			return nil, err
		}
		response := StatusResponse{Status: status}
		for _, name := range status.Resources {
			if !strings.HasPrefix(name, "*.") && !known(schema.ParseGroupResource(name)) {
				response.Unknown = append(response.Unknown, name)
			}
		}
		return response, nil
	})
}

// ServeRecoveryKey serves RecoveryKeyPath.
func (k *Keys) ServeRecoveryKey(w http.ResponseWriter, r *http.Request) {
	key := k.KEK()
	if r.Method != http.MethodPost || key == nil {
		adminapi.WriteError(w, apierrors.NewBadRequest("the recovery key is only available by POST, and only if the cluster has one"))
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	_, _ = io.WriteString(w, key.RecoveryKey()+"\n") // the client has disconnected
}

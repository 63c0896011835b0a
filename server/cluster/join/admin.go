package join

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/pki"
)

// ServerTokensPath is the path at which administrators list the tokens for servers (GET, a list of
// ServerToken), create one (POST, with a ServerTokenRequest; the response is the token), and delete
// one (DELETE, with the ID appended). Authorization only depends on this path, not on permissions
// for Secrets.
const ServerTokensPath = "/skiff/v1/server-tokens/"

// ServerTokenRequest configures a new token for a server.
type ServerTokenRequest struct {
	Description string `json:"description,omitempty"`
	// Seconds is the token's lifetime, 0 for DefaultServerTokenLife.
	Seconds int64 `json:"seconds,omitempty"`
}

// maxDescription is the maximum length of a token's description in bytes.
const maxDescription = 1 << 10

// Admin serves ServerTokensPath. hash returns the hash of the server CA (pki.Authority.Hash).
func (s *ServerTokens) Admin(hash func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := strings.TrimPrefix(r.URL.Path, ServerTokensPath)
		var answer any
		var err error
		switch {
		case r.Method == http.MethodGet && id == "":
			answer, err = s.List(r.Context())
		case r.Method == http.MethodPost && id == "":
			answer, err = s.create(r, hash())
		case r.Method == http.MethodDelete && IsID(id):
			err = s.delete(r, id)
		default:
			err = apierrors.NewBadRequest(r.Method + " is not supported for " + r.URL.Path)
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			answer = statusOf(err)
			w.WriteHeader(int(answer.(metav1.Status).Code))
		}
		_ = json.NewEncoder(w).Encode(answer) // the client may have disconnected
	})
}

func (s *ServerTokens) create(r *http.Request, hash string) (string, error) {
	var request ServerTokenRequest
	if err := json.NewDecoder(io.LimitReader(r.Body, 4<<10)).Decode(&request); err != nil {
		return "", apierrors.NewBadRequest("the body must be a JSON object")
	}
	life := time.Duration(request.Seconds) * time.Second
	if request.Seconds == 0 {
		life = DefaultServerTokenLife
	}
	if request.Seconds < 0 || request.Seconds > int64(MaxServerTokenLife/time.Second) || len(request.Description) > maxDescription {
		return "", apierrors.NewBadRequest(fmt.Sprintf("the lifetime of a token for servers must be between 1s and %s, and its description at most %d bytes long", MaxServerTokenLife, maxDescription))
	}
	id, secret, err := s.Create(r.Context(), request.Description, life)
	return pki.Token{Hash: hash, ID: id, Secret: secret}.String(), err
}

func (s *ServerTokens) delete(r *http.Request, id string) error {
	there, err := s.Delete(r.Context(), id)
	if err == nil && !there {
		return apierrors.NewNotFound(schema.GroupResource{Resource: "server-tokens"}, id)
	}
	return err
}

// statusOf returns an error as a Status, the format of API errors.
func statusOf(err error) metav1.Status {
	told, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		told = apierrors.NewServiceUnavailable(err.Error())
	}
	status := told.Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	return status
}

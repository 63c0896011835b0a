package membership

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/api/adminapi"
	"skiff/store"
	"skiff/store/rpc"
)

// Path is the path at which administrators list the cluster's servers (GET, a list of Member) and
// remove one together with its node (DELETE, with its name appended; the response is a Removal). A
// POST with a Demotion removes the server, and keeps its node.
const Path = "/skiff/v1/members/"

// Member is a server of the cluster.
type Member = store.Server

// Store knows the cluster's servers. cluster.Store and etcd.Store implement it.
type Store interface {
	Servers(ctx context.Context) []Member
	// Remove returns rpc.ErrRefused if the cluster needs the server.
	Remove(ctx context.Context, name string) error
}

// Removal describes what was removed with a server.
type Removal struct {
	// Node reports whether the server had a Node, which was deleted.
	Node bool `json:"node"`
	// Left says what could not be deleted, and how to delete it.
	Left []string `json:"left,omitempty"`
}

// Members serves Path.
type Members struct {
	Store Store
	// Self is the name of the server that serves Path.
	Self string
	// LeftBehind returns the servers that a restore or a recovery has dropped. Their Nodes and records are still there.
	LeftBehind func(ctx context.Context) ([]string, error)
	// Removed is called after a server was removed, to delete its Node and its other records.
	Removed func(ctx context.Context, name string) Removal
	// IsOtherBox is that of Admission. RecordKey makes a node's name belong to a public key in DER form.
	IsOtherBox func(ctx context.Context, name string, key []byte) (bool, error)
	RecordKey  func(ctx context.Context, name string, key []byte) error
	// Demoted is like Removed, but keeps the Node.
	Demoted func(ctx context.Context, name string) Removal
}

// ServeHTTP implements http.Handler.
func (m *Members) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	adminapi.Handler(m.answer).ServeHTTP(w, r)
}

func (m *Members) answer(r *http.Request) (any, error) {
	name := strings.TrimPrefix(r.URL.Path, Path)
	switch {
	case r.Method == http.MethodGet && name == "":
		return m.Store.Servers(r.Context()), nil
	case r.Method == http.MethodDelete && name != "":
		return m.remove(r.Context(), name)
	case r.Method == http.MethodPost && name != "":
		return m.demote(r, name)
	}
	return nil, adminapi.ErrMethod(r)
}

// remove removes a server from the cluster. It fails if the cluster knows no such server, so that users
// notice a mistyped name.
func (m *Members) remove(ctx context.Context, name string) (any, error) {
	servers := m.Store.Servers(ctx)
	if !slices.ContainsFunc(servers, func(s Member) bool { return s.ID == name }) {
		if former, err := m.LeftBehind(ctx); !slices.Contains(former, name) {
			return nil, cmp.Or[error](err, apierrors.NewNotFound(schema.GroupResource{Resource: "servers"}, name))
		}
		return m.Removed(ctx, name), nil
	}
	if err := m.removeServer(ctx, name, len(servers)); err != nil {
		return nil, err
	}
	return m.Removed(ctx, name), nil
}

// removeServer removes one of count servers from the store.
func (m *Members) removeServer(ctx context.Context, name string, count int) error {
	if name == m.Self && count > 1 {
		// Afterwards, this server could not delete its records.
		return refused("server " + name + " cannot remove itself: run this command on another server")
	}
	err := m.Store.Remove(ctx, name)
	if errors.Is(err, rpc.ErrRefused) {
		return refused(err.Error())
	}
	return err
}

// refused returns the error for a removal that a retry does not make possible.
func refused(text string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusConflict, Reason: metav1.StatusReasonConflict, Message: text,
	}}
}

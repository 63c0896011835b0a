// Package migration is the servers' side of package handover: it admits the further boxes of a k3s cluster under their
// old names, and decides when they may go back. All its state is in the annotations of the Nodes.
package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/pki"
	"skiff/internal/protocol/handover"
	"skiff/server/cluster/join"
)

// Service serves handover.BoxPath and handover.AdminPath.
type Service struct {
	// Client must be allowed to change the annotations.
	Client kubernetes.Interface
	// Nodes is only for requests that change nothing, or whose sender is not known yet.
	Nodes        corelisters.NodeLister
	Pods         corelisters.PodLister
	PKI          *pki.PKI
	ServerTokens *join.ServerTokens
	// PodCIDRs are those of handover.Response.
	PodCIDRs []netip.Prefix
	// URL returns the URL of this server.
	URL func() string
	// IsServer reports whether a name is that of a member of the store.
	IsServer func(name string) bool
}

func refuse(format string, args ...any) error { return handover.Refusal(fmt.Sprintf(format, args...)) }

// maxRequest is the maximum size of a handover.Request in bytes.
const maxRequest = 4 << 10

// ServeHTTP implements http.Handler.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q handover.Request
	if err := json.NewDecoder(io.LimitReader(r.Body, maxRequest)).Decode(&q); err != nil || r.Method != http.MethodPost {
		http.Error(w, "this path is for `skiff migrate`, and the request is not from it", http.StatusBadRequest)
		return
	}
	serve := s.serveBox
	if r.URL.Path == handover.AdminPath {
		serve = s.serveAdmin
	}
	answer, err := serve(r.Context(), q)
	switch {
	case errors.As(err, new(handover.Refusal)):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // the client may have disconnected
	}
}

func (s *Service) serveAdmin(ctx context.Context, q handover.Request) (handover.Response, error) {
	switch q.Action {
	case handover.List:
		return s.lines(ctx)
	case handover.Verify:
		return s.verify(q.Node)
	case handover.Complete:
		n, err := s.node(ctx, q.Node)
		if err == nil {
			err = s.complete(ctx, n)
		} else if apierrors.IsNotFound(err) { // a server without an agent
			err = nil
		}
		return handover.Response{}, err
	case handover.CheckUndo:
		return handover.Response{}, s.checkUndo(ctx, q)
	case handover.CheckFinish, handover.Finish:
		return handover.Response{}, s.finish(ctx, q)
	}
	return handover.Response{}, refuse("unknown action %q", q.Action)
}

func (s *Service) serveBox(ctx context.Context, q handover.Request) (answer handover.Response, err error) {
	if n, _ := s.Nodes.Get(q.Node); n == nil || handover.PhaseOf(n) == "" { // nothing is read for strangers
		return answer, notMoving(q)
	}
	n, err := s.node(ctx, q.Node)
	if err != nil {
		return answer, err
	}
	if q.Action == handover.Describe || q.Action == handover.Begin {
		return s.admit(ctx, n, q)
	}
	if !hasSecret(n, q.Secret) {
		return answer, refuse("the move of node %q has not begun on this box", q.Node)
	}
	switch q.Action {
	case handover.Verify:
		return s.verify(n.Name)
	case handover.Complete:
		return answer, s.complete(ctx, n)
	case handover.Return:
		return answer, s.takeBack(ctx, n)
	case handover.Returned:
		return answer, s.returned(ctx, n)
	case handover.CheckFinish, handover.Finish:
		return answer, s.finish(ctx, q)
	}
	return answer, refuse("unknown action %q", q.Action)
}

// notMoving answers a request about a node that takes part in no move, or no longer does.
func notMoving(q handover.Request) error {
	switch q.Action {
	case handover.Complete, handover.CheckFinish, handover.Finish, handover.Returned:
		return nil
	case handover.Describe, handover.Begin:
		return errToken(q)
	}
	return refuse("node %q was deleted, or the move was finished on another box, so Skiff may be running what k3s has on this one; to stay with Skiff, run `skiff migrate finish`", q.Node)
}

func (s *Service) cachedNodes() []*corev1.Node {
	all, _ := s.Nodes.List(labels.Everything()) // a cache does not fail
	return all
}

package registry

import (
	"context"
	"errors"
	"slices"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/warning"

	"skiff/store"
)

// staleFallback is the backend for reads by clients. If the servers have no quorum, it returns
// this server's possibly stale data and warns the client. Reads that a write depends on do not
// use it.
type staleFallback struct {
	store.Store
	// exceptNodes is Resource.ConsistentForNodes.
	exceptNodes bool
}

// Get implements store.Store.
func (s staleFallback) Get(ctx context.Context, key string, opts store.ReadOptions) (store.Item, int64, error) {
	item, revision, err := s.Store.Get(ctx, key, opts)
	if s.shouldRetry(ctx, err, &opts) {
		return s.Store.Get(ctx, key, opts)
	}
	return item, revision, err
}

// List implements store.Store.
func (s staleFallback) List(ctx context.Context, prefix string, opts store.ListOptions) (store.ListResult, error) {
	list, err := s.Store.List(ctx, prefix, opts)
	if s.shouldRetry(ctx, err, &opts.ReadOptions) {
		return s.Store.List(ctx, prefix, opts)
	}
	return list, err
}

// shouldRetry reports whether a read failed because of a missing quorum and may be retried
// without one. It sets opts for the retry.
func (s staleFallback) shouldRetry(ctx context.Context, err error, opts *store.ReadOptions) bool {
	if opts.Stale || !errors.Is(err, store.ErrUnavailable) || s.exceptNodes && byNode(ctx) && !forOwnToken(ctx) {
		return false
	}
	opts.Stale = true
	warning.AddWarning(ctx, "", "the response may be out of date: "+err.Error()) // the kubelet's fence depends on there being one
	return true
}

func byNode(ctx context.Context) bool {
	u, ok := request.UserFrom(ctx)
	return ok && slices.Contains(u.GetGroups(), user.NodesGroup)
}

type ownNodeKey struct{}

// WithOwnNode marks a request of the node in this server's process.
func WithOwnNode(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownNodeKey{}, true)
}

// forOwnToken reports whether a pod of this server's node is only read to bind a token to it. Without tokens, a server that
// boots alone could not start its pods. Agents have saved theirs.
func forOwnToken(ctx context.Context) bool {
	info, ok := request.RequestInfoFrom(ctx)
	return ok && ctx.Value(ownNodeKey{}) != nil && info.Resource == "serviceaccounts" && info.Subresource == "token"
}

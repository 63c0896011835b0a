package store

import (
	"context"
	"errors"
)

// ErrFenced means that a change was rejected because the server that made it no longer leads (see
// WithFence). Nothing was changed.
var ErrFenced = errors.New("this server is no longer the leader")

type fenceKey struct{}

// WithFence returns a context whose changes the store rejects with ErrFenced once holds returns
// false. Use it for work that one server does for the whole cluster: a late change by a replaced
// server could undo its successor's work.
func WithFence(ctx context.Context, holds func() bool) context.Context {
	return context.WithValue(ctx, fenceKey{}, holds)
}

// FenceFromContext returns the function given to WithFence, nil if there is none.
func FenceFromContext(ctx context.Context) (holds func() bool) {
	holds, _ = ctx.Value(fenceKey{}).(func() bool)
	return holds
}

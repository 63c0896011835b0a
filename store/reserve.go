package store

import "context"

type reserveKey struct{}

// WithReserve returns a context whose changes go first when the store's disk is full: they can use the space that is closed to
// all others. It is for changes that lead to more free space, such as deletions.
func WithReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, reserveKey{}, true)
}

// MayUseReserve reports whether ctx comes from WithReserve.
func MayUseReserve(ctx context.Context) bool { return ctx.Value(reserveKey{}) != nil }

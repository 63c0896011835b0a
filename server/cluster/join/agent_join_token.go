package join

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
	"skiff/internal/pki"
)

// publishRetry is the time between attempts to publish the token.
const publishRetry = 5 * time.Second

// ServerJoinToken is the join token for agents that each server has. The server stores it in its
// data directory. The cluster accepts it once it is published. It is safe for concurrent use.
type ServerJoinToken struct {
	local   *TokenFile
	ca      *pki.Authority
	server  string
	current atomic.Pointer[pki.Token]
	// replaced receives a value when current has been replaced.
	replaced chan struct{}
}

// OpenServerJoinToken returns the join token of the named server. ca is the server CA.
func OpenServerJoinToken(local *TokenFile, ca *pki.Authority, server string) (*ServerJoinToken, error) {
	token, err := local.Keep(ca)
	if err != nil {
		return nil, err
	}
	t := &ServerJoinToken{local: local, ca: ca, server: server, replaced: make(chan struct{}, 1)}
	t.current.Store(&token)
	return t, nil
}

// Get returns the current token.
func (s *ServerJoinToken) Get() pki.Token { return *s.current.Load() }

// Refresh replaces the token if its CA was retired.
func (s *ServerJoinToken) Refresh() error {
	token, err := s.local.Keep(s.ca)
	if err != nil || token == s.Get() {
		return err
	}
	s.current.Store(&token)
	chans.Notify(s.replaced)
	return nil
}

// Publish makes the cluster accept the token.
func (s *ServerJoinToken) Publish(ctx context.Context, client kubernetes.Interface) error {
	return PublishServerJoinToken(ctx, client, s.Get(), s.server)
}

// Run publishes the token, and each one that replaces it, until ctx ends. published tells that the
// current token is already published. Publishing needs a leader, so it may take long.
func (s *ServerJoinToken) Run(ctx context.Context, client kubernetes.Interface, published bool) {
	for {
		if !published {
			s.publish(ctx, client)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.replaced:
			published = false
		}
	}
}

func (s *ServerJoinToken) publish(ctx context.Context, client kubernetes.Interface) {
	warn := sync.OnceFunc(func() { slog.Warn("cannot publish this server's join token yet, retrying: agents cannot join with it") })
	for {
		err := s.Publish(ctx, client)
		if err == nil {
			return
		}
		slog.Debug("cannot publish the join token", "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(publishRetry):
			warn()
		}
	}
}

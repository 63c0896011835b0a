// Package notify sends a message when a problem lasts, and another one when it is over. Package problems decides that.
// See docs/operations/notifications.md.
package notify

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skiff/internal/chans"
	"skiff/server/api/adminapi"
	"skiff/store"
	"skiff/store/records"
)

const (
	// TestPath sends a test message and a heartbeat (POST), and returns an Outcome for each target.
	TestPath = "/skiff/v1/notify/test"
	// SilencesPath lists the silences (GET), and takes a Silence (POST).
	SilencesPath = "/skiff/v1/notify/silences"

	prefix = "skiff.internal/notify/"
	// optionsPrefix is followed by the name of a server. It is below encryption.FilesPrefix, so the values are encrypted.
	optionsPrefix = "skiff.internal/files/notify/"
)

// Options are a server's settings. Servers publish theirs, so it is enough that one has them.
type Options struct {
	URLs       []string `json:"urls,omitempty"`
	Heartbeats []string `json:"heartbeats,omitempty"`
}

// Service is a server's part in notifications.
type Service struct {
	Sender
	Options  Options
	Store    store.Store
	IsServer func(name string) bool

	leader atomic.Pointer[notifier]
}

func (s *Service) published() records.Table[Options] {
	return records.Table[Options]{Store: s.Store, Prefix: optionsPrefix}
}

// Publish records this server's options. It tries until that has worked, or ctx ends.
func (s *Service) Publish(ctx context.Context) {
	own := &s.Options
	if len(own.URLs)+len(own.Heartbeats) == 0 {
		own = nil
	}
	for {
		if _, err := s.published().Put(ctx, s.Server, own); err == nil || !chans.Sleep(ctx, time.Second) {
			return
		}
	}
}

// options returns those of all servers, each URL once.
func (s *Service) options(ctx context.Context) (all Options) {
	servers, _ := s.published().Load(ctx) // then this server's own have to do
	servers[s.Server] = s.Options
	for name, o := range servers {
		if name == s.Server || s.IsServer(name) {
			all.URLs, all.Heartbeats = append(all.URLs, o.URLs...), append(all.Heartbeats, o.Heartbeats...)
		}
	}
	slices.Sort(all.URLs)
	slices.Sort(all.Heartbeats)
	return Options{slices.Compact(all.URLs), slices.Compact(all.Heartbeats)}
}

// Outcome is the result of a test for one target.
type Outcome struct {
	Target string `json:"target"`
	Error  string `json:"error,omitempty"`
}

// Test sends a test message or a heartbeat to each target.
func (s Sender) Test(ctx context.Context, o Options) []Outcome {
	all := slices.Concat(o.URLs, o.Heartbeats)
	list := make([]Outcome, len(all))
	var attempts sync.WaitGroup
	for i, text := range all {
		attempts.Go(func() {
			var err error
			if t := parseTarget(text); i < len(o.URLs) {
				list[i].Target, err = t.String(), t.Send(ctx, s.testMessage())
			} else {
				list[i].Target, err = "heartbeat to "+t.String(), t.Ping(ctx)
			}
			if err != nil {
				list[i].Error = err.Error()
			}
		})
	}
	attempts.Wait()
	return list
}

// ServeTest serves TestPath.
func (s *Service) ServeTest(r *http.Request) (any, error) {
	if r.Method != http.MethodPost {
		return nil, adminapi.ErrMethod(r)
	}
	return s.Test(r.Context(), s.options(r.Context())), nil
}

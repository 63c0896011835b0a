// Package notify sends a message when a problem lasts, and another one when it is over. Package problems decides that.
// See docs/operations/notifications.md.
package notify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skiff/internal/chans"
	"skiff/internal/protocol/health"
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
	// Left is when their server was found to have left the cluster.
	Left time.Time `json:"left,omitzero"`
}

func (o Options) isEmpty() bool { return len(o.URLs)+len(o.Heartbeats) == 0 }

// orphanTime is how long the options of a server that has left stay in use, unless another one has any. That is when messages matter most.
const orphanTime = 7 * 24 * time.Hour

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
	if own.isEmpty() {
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
	servers, orphans := s.byServer(ctx)
	if len(servers) == 0 {
		servers = orphans
	}
	for _, o := range servers {
		all.URLs, all.Heartbeats = append(all.URLs, o.URLs...), append(all.Heartbeats, o.Heartbeats...)
	}
	slices.Sort(all.URLs)
	slices.Sort(all.Heartbeats)
	return Options{URLs: slices.Compact(all.URLs), Heartbeats: slices.Compact(all.Heartbeats)}
}

// byServer returns the options of the servers that have any, and of those that have left.
func (s *Service) byServer(ctx context.Context) (servers, orphans map[string]Options) {
	orphans, _ = s.published().Load(ctx) // then this server's own have to do
	orphans[s.Server], servers = s.Options, map[string]Options{}
	for name, o := range orphans {
		if name == s.Server || s.IsServer(name) {
			if delete(orphans, name); !o.isEmpty() {
				servers[name] = o
			}
		}
	}
	return servers, orphans
}

// checkOrphans returns a problem for the options of each server that has left, and removes those that are not needed any more.
func (s *Service) checkOrphans(ctx context.Context) (list []health.Problem) {
	servers, orphans := s.byServer(ctx)
	for _, name := range slices.Sorted(maps.Keys(orphans)) {
		o := orphans[name]
		if o.Left = cmp.Or(o.Left, time.Now().UTC()); len(servers) > 0 || time.Since(o.Left) > orphanTime {
			_, _ = s.published().Put(ctx, name, nil) // or the next time
			continue
		}
		_, _ = s.published().Put(ctx, name, &o)
		list = append(list, health.Warning.Problem("NotificationsEnding",
			fmt.Sprintf("only %s had the setting notify, and it is no server any more, so notifications end on %s", name, o.Left.Add(orphanTime).Format(time.DateOnly)),
			"add it to the configuration of the other servers").Of(name))
	}
	return list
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

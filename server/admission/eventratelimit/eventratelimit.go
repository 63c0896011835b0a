// Package eventratelimit implements the admission plugin EventRateLimit. Events cost the store as
// much as other writes, and anybody who may write them could fill it. The plugin supports
// upstream's configuration. Its default limits are too high to matter in normal clusters.
package eventratelimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"skiff/internal/kube/identity"
	"skiff/server/admission"
)

// Plugin is the admission plugin EventRateLimit.
type Plugin struct {
	limits []limiter
	// trusting exempts the cluster's own components, which limit their events themselves.
	trusting bool
}

// limiter has a token bucket for each namespace, user etc., depending on the limit's type.
type limiter struct {
	limit   Limit
	clock   clock.Clock
	buckets *lru.Cache
}

// New returns the plugin; a nil cfg means the default limits.
func New(cfg *Configuration, c clock.Clock) *Plugin {
	p := &Plugin{trusting: cfg == nil}
	cfg = cmp.Or(cfg, &defaults)
	for _, l := range cfg.Limits {
		size := int(l.CacheSize)
		switch {
		case l.Type == Server:
			size = 1
		case size == 0:
			size = 4096
		}
		p.limits = append(p.limits, limiter{l, c, lru.New(size)})
	}
	return p
}

// Name implements admission.Plugin.
func (*Plugin) Name() string { return "EventRateLimit" }

// Validate implements admission.Validator.
func (p *Plugin) Validate(_ context.Context, a *admission.Attributes) error {
	if a.DryRun || a.Operation != admission.Create && a.Operation != admission.Update {
		return nil
	}
	if !a.Is("", "events", "") && !a.Is(eventsv1.GroupName, "events", "") {
		return nil
	}
	var errs []error
	for _, l := range p.limits {
		if p.trusting && l.trusts(a.User) {
			continue
		}
		// Like upstream, count the event in all buckets, even if one of them rejects it.
		if key := l.key(a); !l.bucket(key).TryAccept() {
			errs = append(errs, fmt.Errorf("limit reached on type %s for key %s", l.limit.Type, key))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	text := errors.Join(errs...).Error()
	if len(errs) > 1 {
		text = "[" + strings.ReplaceAll(text, "\n", ", ") + "]"
	}
	return apierrors.NewTooManyRequestsError(text)
}

// trusts reports whether the default limits exempt a user's events: always for the server's own
// process, and for nodes in limits per namespace. The total number of a node's events remains
// limited.
func (l limiter) trusts(u user.Info) bool {
	if u == nil || identity.IsOwn(u) {
		return true
	}
	groups := u.GetGroups()
	return slices.Contains(groups, user.SystemPrivilegedGroup) || l.limit.Type == Namespace && slices.Contains(groups, user.NodesGroup)
}

func (l limiter) bucket(key string) flowcontrol.RateLimiter {
	if b, ok := l.buckets.Get(key); ok {
		return b.(flowcontrol.RateLimiter)
	}
	b := flowcontrol.NewTokenBucketRateLimiterWithClock(float32(l.limit.QPS), int(l.limit.Burst), l.clock)
	l.buckets.Add(key, b)
	return b
}

func (l limiter) key(a *admission.Attributes) string {
	switch l.limit.Type {
	case Namespace:
		return a.Namespace
	case User:
		if a.User != nil {
			return a.User.GetName()
		}
	case SourceAndObject:
		return sourceAndObject(a.Object)
	}
	return ""
}

func sourceAndObject(obj any) string {
	var source corev1.EventSource
	var about corev1.ObjectReference
	switch e := obj.(type) {
	case *corev1.Event:
		source, about = e.Source, e.InvolvedObject
	case *eventsv1.Event:
		source, about = e.DeprecatedSource, e.Regarding
	}
	return strings.Join([]string{source.Component, source.Host, about.Kind, about.Namespace, about.Name, string(about.UID), about.APIVersion}, "")
}

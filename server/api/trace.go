package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/tracing"
	"skiff/store"
)

// trace begins the span of an authenticated request. As upstream, it has to wait until then, because only
// administrators and monitoring may decide whether their requests are sampled.
func (c *call) trace() {
	if c.s.cfg.Tracer == nil {
		return
	}
	trusted := slices.ContainsFunc(c.sender.GetGroups(), func(g string) bool { return g == user.SystemPrivilegedGroup || g == user.MonitoringGroup })
	c.ctx, c.span = c.s.cfg.Tracer.Serve(c.ctx, c.spanName(), c.start, c.r.Header, trusted)
	c.span.Set("http.request.method", c.r.Method)
	c.span.Set("url.path", c.r.URL.Path) // the query can have the arguments of a command
	c.span.Set("user_agent.original", c.r.UserAgent())
	c.span.Set("user.name", c.sender.GetName())
	c.span.Set("audit-id", c.w.Header().Get("Audit-Id"))
	if !c.own {
		c.span.Past("authentication", c.start, nil)
	}
}

// spanName returns upstream's name, such as "GET /api/v1/namespaces/{:namespace}/pods/{:name}".
func (c *call) spanName() string {
	i := c.info
	if !i.IsResourceRequest {
		return c.r.Method
	}
	var name strings.Builder
	name.WriteString(c.r.Method + " /" + i.APIPrefix)
	for _, part := range [][2]string{
		{i.APIGroup, i.APIGroup}, {i.APIVersion, i.APIVersion}, {i.Namespace, "namespaces/{:namespace}"}, {i.Resource, i.Resource}, {i.Name, "{:name}"}, {i.Subresource, i.Subresource},
	} {
		if part[0] != "" {
			name.WriteString("/" + part[1])
		}
	}
	return name.String()
}

// endTrace ends the span of the request. That of a watch ends where its stream begins.
func (c *call) endTrace(code int) {
	c.span.SetNumber("http.response.status_code", code)
	if c.span.IsOn() && code >= http.StatusInternalServerError {
		c.span.Fail(errors.New(http.StatusText(code)))
	}
	c.span.End(nil)
}

// tracedStore adds a span to each read and write.
type tracedStore struct{ store.Store }

// Get implements store.Store.
func (s tracedStore) Get(ctx context.Context, key string, opts store.ReadOptions) (store.Item, int64, error) {
	ctx, span := tracing.Start(ctx, "store get")
	span.Set("key", key)
	item, revision, err := s.Store.Get(ctx, key, opts)
	if !errors.Is(err, store.ErrNotFound) {
		span.Fail(err)
	}
	span.End(nil)
	return item, revision, err
}

// List implements store.Store.
func (s tracedStore) List(ctx context.Context, prefix string, opts store.ListOptions) (store.ListResult, error) {
	ctx, span := tracing.Start(ctx, "store list")
	span.Set("key", prefix)
	list, err := s.Store.List(ctx, prefix, opts)
	span.End(err)
	return list, err
}

// Txn implements store.Store.
func (s tracedStore) Txn(ctx context.Context, ops ...store.Op) ([]int64, error) {
	ctx, span := tracing.Start(ctx, "store write")
	if len(ops) > 0 {
		span.Set("key", ops[0].Key)
	}
	revisions, err := s.Store.Txn(ctx, ops...)
	span.End(err)
	return revisions, err
}

package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/kube/identity"
	"skiff/server/registry"
)

// statusOf converts any error to the Status that the client gets. This is the only place that maps
// errors to HTTP status codes. It logs errors without a status of their own, with the fields in
// where.
func (s *Server) statusOf(err error, where ...any) *metav1.Status {
	err = registry.StoreError(err)
	var api apierrors.APIStatus
	if errors.As(err, &api) {
		status := api.Status()
		status.Status = cmp.Or(status.Status, metav1.StatusFailure)
		status.Code = cmp.Or(status.Code, http.StatusInternalServerError)
		return &status
	}
	if errors.Is(err, context.Canceled) {
		status := apierrors.NewTimeoutError("request was canceled", 0).Status()
		return &status
	}
	s.cfg.Logger.Error("request failed", append(where, "err", err)...)
	return &metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError, Reason: metav1.StatusReasonUnknown, Message: err.Error()}
}

// maxOwnMessage limits the length of errors for controllers, in bytes. They copy them into statuses, which are
// written even in a full namespace, and a tenant's policy can make them as long as it likes.
const maxOwnMessage = 2 << 10

// fail responds with an error. If the response has already started, it aborts the connection.
func (c *call) fail(err error) {
	if c.rec.code != 0 {
		if c.ctx.Err() == nil {
			c.s.cfg.Logger.Error("response was interrupted", "verb", c.info.Verb, "path", c.r.URL.Path, "err", err)
		}
		panic(http.ErrAbortHandler)
	}
	status := c.s.statusOf(err, "verb", c.info.Verb, "resource", c.info.Resource, "path", c.r.URL.Path)
	if identity.IsOwn(c.user) && len(status.Message) > maxOwnMessage {
		status.Message = strings.ToValidUTF8(status.Message[:maxOwnMessage], "") + "..."
	}
	c.failure = status
	if d := status.Details; d != nil && d.RetryAfterSeconds > 0 {
		c.w.Header().Set("Retry-After", strconv.Itoa(int(d.RetryAfterSeconds)))
	}
	o, err := c.negotiate(nil)
	if err != nil {
		o = output{media: mediaJSON, pretty: true}
	}
	status.SetGroupVersionKind(schema.GroupVersionKind{Version: "v1", Kind: "Status"})
	if err := c.respondObject(int(status.Code), o, status); err != nil {
		c.s.cfg.Logger.Error("cannot encode status", "err", err)
	}
}

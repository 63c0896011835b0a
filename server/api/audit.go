package api

import (
	"maps"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	auditinternal "k8s.io/apiserver/pkg/apis/audit"

	"skiff/server/auth/audit"
)

// audit begins the call's audit record. It runs right after authentication, so that calls that are
// rejected later are recorded too.
func (c *call) audit() {
	if c.s.cfg.Audit != nil {
		c.ctx, c.record = c.s.cfg.Audit.Begin(c.ctx, c.auditRequest())
		c.rec.record = c.record
	}
}

// auditRequest describes the call for the audit log. Its user is the sender, not the impersonated
// user.
func (c *call) auditRequest() audit.Request {
	a := c.attributes()
	a.User = c.sender
	return audit.Request{
		Attributes: a, HTTP: c.r, ID: c.w.Header().Get("Audit-Id"), Received: c.start, Long: c.long,
		DryRun: c.certainlyDryRun(), Proxied: c.proxied,
	}
}

// certainlyDryRun reports whether the query parameter dryRun guarantees that the call changes
// nothing. Some calls ignore the parameter: a delete can take its options from the body, and a
// token is issued regardless. Such calls must be logged even if the parameter is set.
func (c *call) certainlyDryRun() bool {
	if !c.info.IsResourceRequest || c.info.Subresource != "" {
		return false
	}
	switch c.info.Verb {
	case "create", "update", "patch":
		return slices.Equal(c.values["dryRun"], []string{metav1.DryRunAll})
	}
	return false
}

// auditEnd ends the call's record. Rejected calls that have no record yet get one here.
func (c *call) auditEnd(code int) {
	if c.s.cfg.Audit == nil {
		return
	}
	if c.record == nil && c.info != nil && (code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusTooManyRequests) {
		c.record = c.s.cfg.Audit.Refused(c.ctx, c.auditRequest())
		c.auditIdentity()
		if c.decision != "" {
			c.record.Decision(c.decision, c.reason)
		}
		if c.failure != nil {
			c.record.Status(c.failure, c.sent)
		}
	}
	c.record.End(code)
}

// auditIdentity records the impersonated user.
func (c *call) auditIdentity() {
	if c.record != nil && c.user != c.sender {
		c.record.Impersonate(c.user)
	}
}

// auditBody records the object in the request body.
func (c *call) auditBody(obj runtime.Object, kind schema.GroupVersionKind) {
	if c.record == nil {
		return
	}
	if m, ok := obj.(metav1.Object); ok {
		c.record.Object(m)
	}
	if c.record.Wants(auditinternal.LevelRequest) {
		k := obj.GetObjectKind()
		before := k.GroupVersionKind()
		k.SetGroupVersionKind(kind)
		c.record.RequestObject(obj)
		k.SetGroupVersionKind(before)
	}
}

// auditResponse records the response object if the audit policy asks for it. It calls respond again
// to get the response as JSON.
func (c *call) auditResponse(o output, respond func(*call, output) error) {
	if !c.record.Wants(auditinternal.LevelRequestResponse) {
		return
	}
	r := *c.r
	r.Header = maps.Clone(c.r.Header)
	r.Header.Del("Accept-Encoding")
	w := &auditedResponse{header: http.Header{}}
	again := &call{s: c.s, w: w, r: &r, ctx: c.ctx, info: c.info, user: c.user, values: c.values, endpoint: c.endpoint, sub: c.sub}
	o.media, o.pretty = mediaJSON, false
	if err := respond(again, o); err == nil {
		c.record.ResponseObject(w.body)
	}
}

// auditedResponse buffers a response up to the size limit of an audit event.
type auditedResponse struct {
	header http.Header
	body   []byte
}

func (a *auditedResponse) Header() http.Header { return a.header }
func (a *auditedResponse) WriteHeader(int)     {}

func (a *auditedResponse) Write(p []byte) (int, error) {
	if len(a.body) <= audit.MaxEvent {
		a.body = append(a.body, p...)
	}
	return len(p), nil
}

package audit

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apiserver/pkg/apis/audit"
	upstream "k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authentication/user"
)

// Record collects the audit data of one request. All methods of a nil Record do nothing.
type Record struct {
	log     *Log
	ctx     context.Context // contains the annotations
	context *upstream.AuditContext
	long    bool
	begun   bool
	// omitManagedFields is the policy's option of this name.
	omitManagedFields bool
	// attempted describes the failed authentication, "" for an authenticated client.
	attempted string
	// object complements the object reference from the request's path.
	object audit.ObjectReference
}

// Wants reports whether the policy logs this level of detail for the request.
func (r *Record) Wants(level audit.Level) bool {
	return r != nil && r.context.GetEventLevel().GreaterOrEqual(level)
}

// Object records the object that was sent or created, because the path may not contain its name.
func (r *Record) Object(o metav1.Object) {
	if r == nil {
		return
	}
	r.object = audit.ObjectReference{Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID(), ResourceVersion: o.GetResourceVersion()}
}

// RequestObject records the request's object if the policy requires it. The object's kind must be
// set.
func (r *Record) RequestObject(obj runtime.Object) {
	if r.Wants(audit.LevelRequest) {
		upstream.LogRequestObject(r.ctx, obj, schema.GroupVersion{}, schema.GroupVersionResource{}, "", asJSON{})
	}
}

// Patch records a JSON patch if the policy requires it.
func (r *Record) Patch(patch []byte) {
	if r.Wants(audit.LevelRequest) {
		r.context.LogRequestPatch(patch)
	}
}

// ResponseObject records the response's object in JSON if the policy requires it. Objects longer
// than MaxEvent are omitted, so the caller may truncate js beyond that length.
func (r *Record) ResponseObject(js []byte) {
	switch {
	case !r.Wants(audit.LevelRequestResponse):
	case len(js) > MaxEvent:
		upstream.AddAuditAnnotation(r.ctx, truncatedAnnotation, "true")
	default:
		if r.omitManagedFields {
			js = withoutManagedFields(js)
		}
		r.context.LogResponseObject(nil, &runtime.Unknown{Raw: js, ContentType: runtime.ContentTypeJSON})
	}
}

// withoutManagedFields removes the managed fields of an object, or of the items of a list.
func withoutManagedFields(js []byte) []byte {
	var obj map[string]any
	if utiljson.Unmarshal(js, &obj) != nil {
		return js
	}
	items, _ := obj["items"].([]any)
	for _, item := range append(items, obj) {
		content, _ := item.(map[string]any)
		metadata, _ := content["metadata"].(map[string]any)
		delete(metadata, "managedFields")
	}
	if out, err := json.Marshal(obj); err == nil {
		return out
	}
	return js
}

// The names of upstream's authorization annotations, and the values of the first one.
const (
	decisionAnnotation = "authorization.k8s.io/decision"
	reasonAnnotation   = "authorization.k8s.io/reason"

	allowed, forbidden = "allow", "forbid"
)

// Decision returns the value of the decision annotation for an authorization that ended with err.
func Decision(err error) string {
	switch {
	case err == nil:
		return allowed
	case apierrors.IsForbidden(err):
		return forbidden
	}
	return "" // no decision was made
}

// Decision records the decision of the authorizer and its reason.
func (r *Record) Decision(decision, reason string) {
	switch {
	case r == nil:
	case decision == "":
		upstream.AddAuditAnnotation(r.ctx, reasonAnnotation, "internal error")
	default:
		upstream.AddAuditAnnotations(r.ctx, decisionAnnotation, decision, reasonAnnotation, reason)
	}
}

// Impersonate records the user that is impersonated.
func (r *Record) Impersonate(u user.Info) {
	if r != nil {
		r.context.LogImpersonatedUser(u, "")
	}
}

// Status records the Status in the response. quotes is set if its message may quote the request's
// body, which is only logged if the policy requires it.
func (r *Record) Status(s *metav1.Status, quotes bool) {
	switch {
	case r == nil:
		return
	case r.attempted != "":
		s = &metav1.Status{Message: r.attempted}
	case quotes && !r.Wants(audit.LevelRequest):
		s = &metav1.Status{Status: s.Status, Reason: s.Reason, Details: s.Details.DeepCopy()}
		if s.Details != nil {
			s.Details.Causes = nil
		}
	}
	r.context.LogResponseObject(s, nil)
}

// Respond records the start of the response.
func (r *Record) Respond(code int) {
	if r == nil || r.begun {
		return
	}
	r.begun = true
	r.context.SetEventResponseStatusCode(int32(code))
	if r.long || r.attempted != "" {
		r.context.ProcessEventStage(r.ctx, audit.StageResponseStarted)
	}
}

// End records the end of the response. Like upstream, requests that failed to authenticate have no
// such event.
func (r *Record) End(code int) {
	r.Respond(code)
	if r != nil && r.attempted == "" {
		r.context.ProcessEventStage(r.ctx, audit.StageResponseComplete)
	}
}

// Panic records that the request ended in a panic. The panic's message may contain anything, so it
// is only in the server's own log.
func (r *Record) Panic() {
	if r == nil {
		return
	}
	r.context.SetEventResponseStatus(&metav1.Status{
		Code: http.StatusInternalServerError, Status: metav1.StatusFailure, Reason: metav1.StatusReasonInternalError, Message: "APIServer panic'd",
	})
	r.context.ProcessEventStage(r.ctx, audit.StagePanic)
}

// ProcessEvents implements the sink of upstream's audit context.
func (r *Record) ProcessEvents(events ...*audit.Event) bool {
	for _, ev := range events {
		e := *ev // the original must not be modified
		if e.ObjectRef != nil {
			e.ObjectRef = r.reference(*e.ObjectRef)
		}
		r.log.take(&e)
	}
	return true
}

// reference completes an object reference with the data recorded by Object.
func (r *Record) reference(ref audit.ObjectReference) *audit.ObjectReference {
	fill := func(field *string, value string) {
		if *field == "" {
			*field = value
		}
	}
	fill(&ref.Namespace, r.object.Namespace)
	fill(&ref.Name, r.object.Name)
	fill((*string)(&ref.UID), string(r.object.UID))
	fill(&ref.ResourceVersion, r.object.ResourceVersion)
	return &ref
}

// asJSON encodes objects without conversion. Upstream expects a serializer that converts between
// versions, but these objects already have the right one.
type asJSON struct{ runtime.NegotiatedSerializer }

func (asJSON) SupportedMediaTypes() []runtime.SerializerInfo {
	return []runtime.SerializerInfo{{MediaType: runtime.ContentTypeJSON}}
}

func (a asJSON) EncoderForVersion(runtime.Encoder, runtime.GroupVersioner) runtime.Encoder { return a }

func (asJSON) Encode(obj runtime.Object, w io.Writer) error { return json.NewEncoder(w).Encode(obj) }

func (asJSON) Identifier() runtime.Identifier { return "json" }

package audit

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/kube/nodeutil"
)

// NodeRequest logs a request to a node's own port, if the node has described one in a review that has just been
// answered. Only the node says who has sent it, so the node is the event's user, and impersonates that one.
func (l *Log) NodeRequest(ctx context.Context, review *authorizationv1.SubjectAccessReview) {
	node, _ := request.UserFrom(ctx)
	spec, described := &review.Spec, review.Spec.Extra[nodeutil.RequestExtra]
	if l == nil || len(described) != 3 || spec.ResourceAttributes == nil || node == nil || !slices.Contains(node.GetGroups(), user.NodesGroup) {
		return
	}
	target, err := url.ParseRequestURI(described[0])
	if err != nil { // it was cut in an escape
		target = &url.URL{Path: described[0]}
	}
	a := authorizer.AttributesRecord{
		User: node, Verb: spec.ResourceAttributes.Verb, ResourceRequest: true, APIVersion: "v1",
		Resource: "nodes", Subresource: "proxy", Name: spec.ResourceAttributes.Name,
	}
	if parts := strings.Split(target.Path, "/"); len(parts) > 3 && slices.Contains([]string{"exec", "attach", "portForward"}, parts[1]) {
		a.Resource, a.Subresource, a.Namespace, a.Name = "pods", strings.ToLower(parts[1]), parts[2], parts[3]
	}
	r := Request{
		Attributes: a, ID: string(uuid.NewUUID()), Received: time.Now(),
		HTTP: &http.Request{URL: target, RemoteAddr: described[1], Header: http.Header{"User-Agent": described[2:]}},
	}
	_, record := l.Begin(context.Background(), r) // ctx may have the record of the review itself
	extra := map[string][]string{}
	for key, values := range spec.Extra {
		if key != nodeutil.RequestExtra {
			extra[key] = values
		}
	}
	record.Impersonate(&user.DefaultInfo{Name: spec.User, UID: spec.UID, Groups: spec.Groups, Extra: extra})
	decision, code := forbidden, http.StatusForbidden
	if review.Status.Allowed {
		decision, code = allowed, http.StatusOK
	}
	record.Decision(decision, review.Status.Reason)
	record.End(code)
}

package adminapi

import (
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/protocol/health"
)

// Rights says what the user of one request may see. It is for paths that are open to all users, and show each their part.
type Rights struct {
	User    user.Info
	decide  func(question) bool
	answers map[question]bool
}

type question struct{ verb, group, resource, subresource, namespace, name, path string }

// RightsOf returns an error for an anonymous request, and for another method than the given one.
func RightsOf(r *http.Request, method string, a authorizer.UnconditionalAuthorizer) (*Rights, error) {
	u, ok := request.UserFrom(r.Context())
	if !ok || !slices.Contains(u.GetGroups(), user.AllAuthenticated) {
		return nil, apierrors.NewUnauthorized("Unauthorized")
	}
	if r.Method != method {
		return nil, ErrMethod(r)
	}
	return &Rights{User: u, answers: map[question]bool{}, decide: func(q question) bool {
		decision, _, _ := a.Authorize(r.Context(), authorizer.AttributesRecord{ // an error allows nothing
			User: u, Verb: q.verb, APIGroup: q.group, Resource: q.resource, Subresource: q.subresource, Namespace: q.namespace, Name: q.name,
			Path: q.path, ResourceRequest: q.path == "",
		})
		return decision == authorizer.DecisionAllow
	}}, nil
}

func (r *Rights) ask(q question) bool {
	allowed, known := r.answers[q]
	if !known {
		allowed = r.decide(q)
		r.answers[q] = allowed
	}
	return allowed
}

// Node returns the name of the node that the user is, or "".
func (r *Rights) Node() string {
	if name, ok := strings.CutPrefix(r.User.GetName(), "system:node:"); ok && slices.Contains(r.User.GetGroups(), user.NodesGroup) {
		return name
	}
	return ""
}

// SeesCluster reports whether the user may see what concerns the cluster itself.
func (r *Rights) SeesCluster() bool {
	return r.ask(question{verb: "get", path: health.ClusterPermission})
}

// Lists reports whether the user may list a resource in a namespace, or with "" in all.
func (r *Rights) Lists(group, resource, namespace string) bool {
	return r.ask(question{verb: "list", group: group, resource: resource, namespace: namespace})
}

// Creates reports whether the user may create objects of a resource in a namespace.
func (r *Rights) Creates(group, resource, namespace string) bool {
	return r.ask(question{verb: "create", group: group, resource: resource, namespace: namespace})
}

// ReadsLogs reports whether the user may read those of all pods in a namespace.
func (r *Rights) ReadsLogs(namespace string) bool {
	return r.ask(question{verb: "get", resource: "pods", subresource: "log", namespace: namespace})
}

// Sees reports whether the user may know about an object. The zero one is the cluster. A node only sees itself and its pods.
func (r *Rights) Sees(o health.Object) bool {
	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(o.APIVersion, o.Kind))
	switch node := r.Node(); {
	case node != "":
		return o == health.Node(node) || o.Kind == "Pod" && o.Name != "" && r.ask(question{verb: "get", resource: "pods", namespace: o.Namespace, name: o.Name})
	case o.Namespace == "":
		return r.SeesCluster()
	case o.Kind == "Gateway":
		resource.Resource = "gateways"
	}
	return r.Lists(resource.Group, resource.Resource, o.Namespace)
}

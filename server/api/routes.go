package api

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/audit"

	"skiff/internal/host/memory"
	"skiff/server/admission"
	"skiff/server/api/transcode"
	"skiff/server/api/typeconverter"
	"skiff/server/registry"
)

// endpoint is one version of a resource.
type endpoint struct {
	res     *registry.Resource
	version *registry.Version
	store   *registry.Store
	types   *typeconverter.Converter
	gvr     schema.GroupVersionResource
	kind    schema.GroupVersionKind
	// apiVersion is the group and version of the endpoint's objects.
	apiVersion string
	// raw is set if the stored values are protobuf of this version.
	raw bool
	// message converts them to JSON. It is set at first use.
	message atomic.Pointer[transcode.Message]
	listed  listSizes
}

// routes is an immutable table of the served resources.
type routes struct {
	endpoints map[schema.GroupVersionResource]*endpoint
	resources []*registry.Resource
	// types has the types of custom resources. All tables of a server share it.
	types *memory.WorkingSet
}

func newRoutes() *routes {
	return &routes{endpoints: map[schema.GroupVersionResource]*endpoint{}, types: &memory.WorkingSet{Limit: typeMemory}}
}

func (t *routes) add(reg *registry.Registry, resources []*registry.Resource) error {
	for _, res := range resources {
		store, ok := reg.Store(res.GroupResource())
		if !ok {
			return fmt.Errorf("resource %s is not registered", res.GroupResource())
		}
		t.resources = append(t.resources, res)
		for i := range res.Versions {
			e := &endpoint{version: &res.Versions[i], store: store.In(&res.Versions[i])}
			e.res = e.store.Resource()
			gv := schema.GroupVersion{Group: res.Group, Version: e.version.Name}
			e.gvr, e.kind, e.apiVersion = gv.WithResource(res.Plural), gv.WithKind(res.Kind), gv.String()
			e.raw = e.version.ToHub == nil && store.Protobuf()
			e.types = typeconverter.New(e.version.New, e.version.Schema).In(t.types)
			if t.endpoints[e.gvr] != nil {
				return fmt.Errorf("duplicate resource %s", e.gvr)
			}
			t.endpoints[e.gvr] = e
		}
	}
	return nil
}

// without returns a copy without the given resources.
func (t *routes) without(resources ...schema.GroupResource) *routes {
	gone := func(gr schema.GroupResource) bool { return slices.Contains(resources, gr) }
	out := &routes{endpoints: maps.Clone(t.endpoints), types: t.types}
	maps.DeleteFunc(out.endpoints, func(gvr schema.GroupVersionResource, _ *endpoint) bool { return gone(gvr.GroupResource()) })
	for _, r := range t.resources {
		if !gone(r.GroupResource()) {
			out.resources = append(out.resources, r)
		}
	}
	return out
}

// serves reports whether the API group has any resources.
func (t *routes) serves(group string) bool {
	return slices.ContainsFunc(t.resources, func(r *registry.Resource) bool { return r.Group == group })
}

// findEndpoint looks up the requested resource. The endpoint stays nil if the resource is not
// served.
func (c *call) findEndpoint() {
	if !c.info.IsResourceRequest || c.proxy != nil {
		return
	}
	if e := c.requested(); e != nil && c.inScope(e.res) {
		c.endpoint = e
	}
}

// inScope reports whether the resource has a path with the request's namespace, or without one.
func (c *call) inScope(res *registry.Resource) bool {
	if !res.Namespaced {
		return !c.belowNamespace()
	}
	// Outside of namespaces, upstream answers other verbs with 404 for resources that are defined at run time, and with
	// 405 for built-in ones. Crossplane relies on the 404 when it deletes a definition.
	return c.info.Namespace != "" || res.Lifetime == nil || c.info.Verb == "list" || c.info.Verb == "watch"
}

// requested returns the endpoint for the request's group, version and resource, or nil.
func (c *call) requested() *endpoint {
	e := c.s.routes.Load().endpoints[schema.GroupVersionResource{Group: c.info.APIGroup, Version: c.info.APIVersion, Resource: c.info.Resource}]
	if e == nil || e.version.Unserved {
		return nil
	}
	return e
}

// dispatch calls the request's handler.
func (c *call) dispatch() error {
	if c.proxy != nil {
		return c.delegate()
	}
	if !c.info.IsResourceRequest {
		return c.nonResource()
	}
	e := c.endpoint
	if e == nil && !c.s.routes.Load().serves(c.info.APIGroup) {
		return c.pathNotFound()
	}
	if e == nil {
		return errNoSuchPath()
	}
	if e.version.Deprecated != "" {
		c.warnings.AddWarning("", e.version.Deprecated)
		audit.AddAuditAnnotation(c.ctx, "k8s.io/deprecated", "true")
	}
	if !isRead(c.info.Verb) {
		c.ctx = admission.WithWaiting(c.ctx, &c.waited)
	}
	if c.info.Subresource != "" {
		return c.subresource()
	}
	return c.resource()
}

// belowNamespace reports whether the path has a namespace before the resource. Cluster-scoped
// resources are not served there, because authorization has only checked access to that namespace
// (CVE-2019-11247). For the path of a Namespace object it returns false.
func (c *call) belowNamespace() bool {
	if c.info.Namespace == "" {
		return false
	}
	before := strings.TrimSuffix(strings.Trim(c.info.Path, "/"), strings.Join(c.info.Parts, "/"))
	return strings.HasSuffix(before, "/namespaces/"+c.info.Namespace+"/")
}

// resource serves a resource, without subresources.
func (c *call) resource() error {
	verb := c.info.Verb
	if !c.endpoint.res.Serves(verb) || c.r.Method == http.MethodHead {
		return errNotSupported()
	}
	if c.endpoint.res.Namespaced && c.info.Namespace == "" && !isRead(verb) {
		return errNotSupported()
	}
	if len(c.info.Parts) > 2 {
		return errNoSuchPath()
	}
	if named := len(c.info.Parts) == 2; named == (verb == "create") && (named || verb == "update" || verb == "patch") {
		return errNotSupported()
	}
	switch verb {
	case "get":
		return c.get()
	case "list":
		return c.list()
	case "watch":
		return c.watch()
	case "create":
		return c.create()
	case "update":
		return c.update(c.endpoint.store, nil)
	case "patch":
		return c.patch(nil)
	case "delete":
		return c.delete()
	case "deletecollection":
		return c.deleteCollection()
	}
	return errNotSupported()
}

// subresource serves a subresource.
func (c *call) subresource() error {
	res := c.endpoint.res
	i := slices.IndexFunc(res.Subresources, func(s registry.Subresource) bool { return s.Name == c.info.Subresource })
	if i < 0 && res.Lifetime != nil { // upstream's error for resources that are defined at run time
		return apierrors.NewNotFound(res.GroupResource(), c.info.Name)
	}
	if i < 0 || res.Namespaced && c.info.Namespace == "" {
		return errNoSuchPath()
	}
	c.sub = &res.Subresources[i]
	defer c.s.metrics.long(c)()
	if c.sub.Connect != nil {
		return c.connect()
	}
	if len(c.info.Parts) > 3 {
		return errNoSuchPath()
	}
	verb := c.info.Verb
	switch {
	case !c.sub.Serves(verb), c.r.Method == http.MethodHead:
		return errNotSupported()
	case c.sub.Create != nil:
		return c.createSub()
	case c.sub.Scale != nil:
		return c.scaleSub(verb)
	case verb == "get":
		return c.get()
	case verb == "update":
		return c.update(c.endpoint.store, c.sub.Update)
	}
	return c.patch(c.sub.Update)
}

// scaleSub serves the scale subresource.
func (c *call) scaleSub(verb string) error {
	switch verb {
	case "get":
		return c.getScale()
	case "update":
		return c.updateScale()
	}
	return c.patchScale()
}

// errNotSupported returns upstream's error for a method that the resource does not support.
func errNotSupported() error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusMethodNotAllowed, Reason: metav1.StatusReasonMethodNotAllowed,
		Message: "the server does not allow this method on the requested resource", Details: &metav1.StatusDetails{},
	}}
}

// errNoSuchPath returns upstream's error for a path that is not served.
func errNoSuchPath() error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound,
		Message: "the server could not find the requested resource", Details: &metav1.StatusDetails{},
	}}
}

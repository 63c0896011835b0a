package api

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"k8s.io/utils/ptr"

	"skiff/server/admission"
	"skiff/server/api/fieldmanager"
	"skiff/server/api/typeconverter"
	"skiff/server/registry"
)

// versions converts a request's object between the versions of its resource. It implements
// admission.Versions and fieldmanager.Versions.
type versions struct {
	// ctx is that of the request. Its end interrupts calls of conversion webhooks.
	ctx      context.Context
	routes   *routes
	endpoint *endpoint
	// kind is the kind of the request's object.
	kind schema.GroupVersionKind
}

// main reports whether the object has the resource's own kind. Kinds of subresources, such as Scale
// and Eviction, have only one version.
func (v versions) main() bool { return v.kind == v.endpoint.kind }

// Equivalents implements admission.Versions.
func (v versions) Equivalents() []admission.Equivalent {
	var list []admission.Equivalent
	for e := range v.routes.same(v.endpoint) {
		kind := v.kind
		if v.main() {
			kind = e.kind
		}
		list = append(list, admission.Equivalent{Resource: e.gvr, Kind: kind})
	}
	return list
}

// Convert implements admission.Versions.
func (v versions) Convert(obj runtime.Object, kind schema.GroupVersionKind) (runtime.Object, error) {
	out := obj.DeepCopyObject()
	if v.main() {
		e, err := v.of(kind)
		if err != nil {
			return nil, err
		}
		if hub, ok := out.(registry.Object); ok {
			return v.to(e, hub)
		}
	}
	out.GetObjectKind().SetGroupVersionKind(kind)
	return out, nil
}

// Adopt implements admission.Versions.
func (v versions) Adopt(obj runtime.Object, kind schema.GroupVersionKind) (runtime.Object, error) {
	if !v.main() {
		return obj, nil
	}
	e, err := v.of(kind)
	if err != nil {
		return nil, err
	}
	hub, err := e.toHub(obj)
	if err != nil {
		return nil, err
	}
	if f := e.res.Strategy.Default; f != nil {
		f(hub)
	}
	if v.endpoint.version.Resource != nil { // each version is its own hub
		return v.to(v.endpoint, hub)
	}
	return hub, nil
}

// TypeConverter implements admission.Versions.
func (v versions) TypeConverter(kind schema.GroupVersionKind) (managedfields.TypeConverter, error) {
	if v.main() {
		e, err := v.of(kind)
		if err != nil {
			return nil, err
		}
		return e.types, nil
	}
	if kind == scaleKind {
		return scaleTypes, nil
	}
	for _, sub := range v.endpoint.res.Subresources {
		if sub.Kind == kind && sub.New != nil {
			return typeconverter.New(sub.New, nil), nil
		}
	}
	return nil, fmt.Errorf("%s has no subresource of kind %s", v.endpoint.gvr.GroupResource(), kind)
}

// Version implements fieldmanager.Versions.
func (v versions) Version(gv schema.GroupVersion) (fieldmanager.Version, bool) {
	e, err := v.of(gv.WithKind(v.kind.Kind))
	if err != nil {
		return fieldmanager.Version{}, false
	}
	return e.managed(), true
}

// Filters implements fieldmanager.Versions. The versions of a custom resource have their own
// subresources, and upstream only shares the filter among those that have the written one.
func (v versions) Filters(other schema.GroupVersion, subresource string) bool {
	if v.endpoint.version.Resource == nil {
		return true
	}
	e, err := v.of(other.WithKind(v.kind.Kind))
	return err == nil && slices.ContainsFunc(e.res.Subresources, func(s registry.Subresource) bool { return s.Name == subresource })
}

// ConvertVersion implements fieldmanager.Versions.
func (v versions) ConvertVersion(obj runtime.Object, to schema.GroupVersionKind) (runtime.Object, error) {
	from, err := v.of(obj.GetObjectKind().GroupVersionKind())
	if err != nil {
		return nil, err
	}
	hub, err := from.toHub(obj.DeepCopyObject())
	if err != nil {
		return nil, err
	}
	e, err := v.of(to)
	if err != nil {
		return nil, err
	}
	return v.to(e, hub)
}

// to returns a hub object in the version of an endpoint.
func (v versions) to(e *endpoint, hub registry.Object) (runtime.Object, error) {
	if e.version.Convert == nil {
		return e.fromHub(hub, true)
	}
	out, err := e.version.Convert(v.ctx, hub)
	if err != nil {
		return nil, fmt.Errorf("convert %s %s to %s: %w", e.res.Kind, hub.GetName(), e.apiVersion, err)
	}
	return e.fromHub(out, true)
}

// of returns the endpoint that serves the objects as this kind.
func (v versions) of(kind schema.GroupVersionKind) (*endpoint, error) {
	if kind == v.endpoint.kind {
		return v.endpoint, nil
	}
	for e := range v.routes.same(v.endpoint) {
		if e.kind == kind {
			return e, nil
		}
	}
	return nil, fmt.Errorf("%s is not served as %s", v.endpoint.gvr.GroupResource(), kind)
}

// same returns the other endpoints that serve the same stored objects, in the order of
// registration.
func (t *routes) same(e *endpoint) iter.Seq[*endpoint] {
	return func(yield func(*endpoint) bool) {
		for _, res := range t.resources {
			if storedAs(res) != storedAs(e.res) {
				continue
			}
			for i := range res.Versions {
				gv := schema.GroupVersion{Group: res.Group, Version: res.Versions[i].Name}
				if other := t.endpoints[gv.WithResource(res.Plural)]; other != e && !yield(other) {
					return
				}
			}
		}
	}
}

// storedAs returns the resource that res's objects are stored as.
func storedAs(res *registry.Resource) schema.GroupResource {
	return ptr.Deref(res.StoredAs, res.GroupResource())
}

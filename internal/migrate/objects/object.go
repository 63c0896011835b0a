// Package objects reads a cluster through its API, and decides what becomes of each object when the cluster moves from
// k3s to Skiff: it comes along, a built-in part replaces it, or it cannot come.
//
//	listing, err := objects.Read(ctx, config, objects.ReadOptions{})
//	plan, err := objects.Decide(listing, objects.Options{VolumePath: newPath})
//
// Package server/seed makes a cluster of the plan. See docs/internals/adr/0082-objects-and-keys-of-k3s.md.
package objects

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// Ref names an object.
type Ref struct{ Group, Resource, Namespace, Name string }

// GroupResource returns the object's resource.
func (r Ref) GroupResource() schema.GroupResource {
	return schema.GroupResource{Group: r.Group, Resource: r.Resource}
}

// String returns a text like "deployments.apps web/shop".
func (r Ref) String() string {
	switch {
	case r.Name == "":
		return r.GroupResource().String()
	case r.Namespace == "":
		return r.GroupResource().String() + " " + r.Name
	}
	return r.GroupResource().String() + " " + r.Namespace + "/" + r.Name
}

// Is reports whether the object is of one of the resources, which are written like "pods" and "deployments.apps".
func (r Ref) Is(resources ...string) bool {
	return slices.Contains(resources, r.GroupResource().String())
}

func (r Ref) compare(o Ref) int {
	return cmp.Or(cmp.Compare(r.Group, o.Group), cmp.Compare(r.Resource, o.Resource), cmp.Compare(r.Namespace, o.Namespace), cmp.Compare(r.Name, o.Name))
}

// Object is kept as JSON, which takes a fraction of the memory of its decoded form.
type Object struct {
	Ref
	Version, Kind string
	UID           types.UID
	// JSON is a valid object. It is shared, and never modified.
	JSON []byte
}

// New returns the Object for u, which is of the resource with this plural name.
func New(u *unstructured.Unstructured, resource string) Object {
	kind := u.GroupVersionKind()
	text, _ := json.Marshal(u.Object) // it only has the types of JSON
	return Object{Ref{kind.Group, resource, u.GetNamespace(), u.GetName()}, kind.Version, kind.Kind, u.GetUID(), text}
}

// Unstructured returns a decoded copy.
func (o Object) Unstructured() *unstructured.Unstructured {
	u := &unstructured.Unstructured{}
	_ = utiljson.Unmarshal(o.JSON, &u.Object) // it is valid
	return u
}

// Into decodes the object into a Go type.
func (o Object) Into(typed any) error {
	if err := utiljson.Unmarshal(o.JSON, typed); err != nil {
		return fmt.Errorf("decode %s: %w", o.Ref, err)
	}
	return nil
}

// Meta returns the object's metadata.
func (o Object) Meta() *metav1.ObjectMeta {
	var partial metav1.PartialObjectMetadata
	_ = o.Into(&partial) // an API server has validated it
	return &partial.ObjectMeta
}

// All decodes the objects of a resource. It skips those that do not fit the type.
func All[T any](objects []Object, group, resource string) (all []*T) {
	for _, o := range objects {
		if o.Group != group || o.Resource != resource {
			continue
		}
		if typed := new(T); o.Into(typed) == nil {
			all = append(all, typed)
		}
	}
	return all
}

// text returns a string field, "" if there is none.
func text(object map[string]any, path ...string) string {
	s, _, _ := unstructured.NestedString(object, path...)
	return s
}

// items returns the objects in a list field. They are not copied.
func items(object map[string]any, path ...string) (found []map[string]any) {
	value, _, _ := unstructured.NestedFieldNoCopy(object, path...)
	list, _ := value.([]any)
	for _, item := range list {
		if fields, ok := item.(map[string]any); ok {
			found = append(found, fields)
		}
	}
	return found
}

// set sets a field to a value with the types of JSON.
func set(u *unstructured.Unstructured, value any, path ...string) {
	_ = unstructured.SetNestedField(u.Object, value, path...) // fails only below a field that is no object
}

// removeItems removes those objects from a list field for which remove returns true.
func removeItems(u *unstructured.Unstructured, remove func(map[string]any) bool, path ...string) {
	var kept []any
	for _, item := range items(u.Object, path...) {
		if !remove(item) {
			kept = append(kept, item)
		}
	}
	if unstructured.RemoveNestedField(u.Object, path...); kept != nil {
		set(u, kept, path...)
	}
}

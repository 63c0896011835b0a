package policy

import (
	"context"
	"fmt"
	"reflect"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	upstream "k8s.io/apiserver/pkg/admission"
	admissionauthorizer "k8s.io/apiserver/pkg/admission/plugin/authorizer"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/admission"
)

// write is a write in the forms that upstream's matchers and evaluators expect. All policies share
// them. It is not safe for concurrent use.
type write struct {
	*admission.Attributes
	plugin     *plugin
	record     upstream.Attributes
	interfaces upstream.ObjectInterfaces
	// authorizer asks each question once, so that all expressions get the same answer.
	authorizer authorizer.UnconditionalAuthorizer

	views       map[schema.GroupVersionKind]*upstream.VersionedAttributes
	equivalents []admission.Equivalent
	namespace   *corev1.Namespace
}

func newWrite(a *admission.Attributes, p *plugin) *write {
	w := &write{
		Attributes: a, plugin: p, authorizer: admissionauthorizer.NewCachingAuthorizer(p.Authorizer),
		record: upstream.NewAttributesRecord(a.Object, a.OldObject, a.Kind, a.Namespace, a.Name, a.Resource, a.Subresource,
			upstream.Operation(a.Operation), withKind(a.Options), a.DryRun, a.User),
		views: map[schema.GroupVersionKind]*upstream.VersionedAttributes{},
	}
	// The patchers only get unstructured objects, for which they need neither creater nor converter.
	w.interfaces = &upstream.RuntimeObjectInterfaces{ObjectTyper: untyped{}, EquivalentResourceMapper: w}
	return w
}

// withKind returns a verb's options with their kind, which is not set within the server.
func withKind(options runtime.Object) runtime.Object {
	if options == nil {
		return nil
	}
	options = options.DeepCopyObject()
	options.GetObjectKind().SetGroupVersionKind(metav1.SchemeGroupVersion.WithKind(reflect.TypeOf(options).Elem().Name()))
	return options
}

// EquivalentResourcesFor implements runtime.EquivalentResourceMapper.
func (w *write) EquivalentResourcesFor(schema.GroupVersionResource, string) []schema.GroupVersionResource {
	if w.equivalents == nil {
		w.equivalents = append([]admission.Equivalent{}, w.Versions.Equivalents()...)
	}
	var list []schema.GroupVersionResource
	for _, e := range w.equivalents {
		list = append(list, e.Resource)
	}
	return list
}

// KindFor implements runtime.EquivalentResourceMapper for the results of EquivalentResourcesFor.
func (w *write) KindFor(resource schema.GroupVersionResource, _ string) schema.GroupVersionKind {
	for _, e := range w.equivalents {
		if e.Resource == resource {
			return e.Kind
		}
	}
	return schema.GroupVersionKind{}
}

// as returns the write in the version of a kind.
func (w *write) as(kind schema.GroupVersionKind) (*upstream.VersionedAttributes, error) {
	if v := w.views[kind]; v != nil {
		return v, nil
	}
	v := &upstream.VersionedAttributes{Attributes: w.record, VersionedKind: kind}
	for to, from := range map[*upstream.LazyObject]runtime.Object{&v.VersionedObject: w.Object, &v.VersionedOldObject: w.OldObject} {
		if from == nil {
			continue
		}
		obj, err := w.Versions.Convert(from, kind)
		if err != nil {
			return nil, fmt.Errorf("failed to convert object version: %w", err)
		}
		to.Set(obj)
	}
	w.views[kind] = v
	return v, nil
}

// namespaceObject returns the value of the variable of this name, nil for cluster-scoped objects.
func (w *write) namespaceObject(ctx context.Context) (*corev1.Namespace, error) {
	if w.namespace != nil || w.Namespace == "" || w.Resource.GroupResource() == corev1.Resource("namespaces") {
		return w.namespace, nil
	}
	namespace, err := w.plugin.matcher.GetNamespace(ctx, w.Namespace)
	if err != nil {
		return nil, err
	}
	w.namespace = cel.CreateNamespaceObject(namespace)
	return w.namespace, nil
}

// untyped implements runtime.ObjectTyper without any types.
type untyped struct{}

func (untyped) Recognizes(schema.GroupVersionKind) bool { return false }

func (untyped) ObjectKinds(obj runtime.Object) ([]schema.GroupVersionKind, bool, error) {
	return nil, false, runtime.NewNotRegisteredErrForType("", reflect.TypeOf(obj))
}

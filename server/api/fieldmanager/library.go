package fieldmanager

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"
	"sigs.k8s.io/structured-merge-diff/v6/typed"
)

// maxMessage bounds the length of an error, which has a line for each wrong field.
const maxMessage = 64 << 10

func (m Manager) updateByLibrary(live, obj runtime.Object, manager string) error {
	live, sent := m.withKind(live), m.withKind(obj)
	f, err := m.library(live, sent, false)
	if err != nil {
		return err
	}
	out, err := f.Update(live, sent, manager)
	if err != nil {
		return err
	}
	EntriesOf(out).SetIn(obj)
	return nil
}

func (m Manager) applyByLibrary(live runtime.Object, config *unstructured.Unstructured, manager string, force bool) (runtime.Object, error) {
	live = m.withKind(live).DeepCopyObject()
	f, err := m.library(live, config, manager == "kubectl")
	if err != nil {
		return nil, statusOf(err)
	}
	obj, err := f.Apply(live, config.DeepCopy(), manager, force)
	if err != nil {
		return nil, statusOf(err)
	}
	return obj, nil
}

// statusOf returns upstream's response for an error of the library. That includes status 500 for a
// configuration that does not match the schema.
func statusOf(err error) error {
	var status apierrors.APIStatus
	if errors.As(err, &status) {
		return err
	}
	text := err.Error()
	if len(text) > maxMessage {
		text = strings.ToValidUTF8(text[:maxMessage], "") + " ..."
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError, Message: text}}
}

// withKind returns a shallow copy whose kind is set, and whose managed fields may be replaced.
func (v Version) withKind(obj runtime.Object) runtime.Object {
	out := WithoutEntries(obj)
	EntriesOf(obj).SetIn(out)
	out.GetObjectKind().SetGroupVersionKind(v.Kind)
	return out
}

// library returns apimachinery's field manager for one write, unless that is too much work.
// migrating says that it may read the annotation of client-side apply.
func (m Manager) library(live, obj runtime.Object, migrating bool) (*managedfields.FieldManager, error) {
	if err := m.checkWork(live, obj, migrating); err != nil {
		return nil, err
	}
	s := scheme{m}
	// The variant for custom resources differs only in that all versions convert through one hub.
	return managedfields.NewDefaultCRDFieldManager(s, s, s, s, m.Kind, m.Kind.GroupVersion(), m.Subresource, m.filters(live))
}

// filters returns the filter for each version of live's managers that it applies to.
func (m Manager) filters(live runtime.Object) map[fieldpath.APIVersion]fieldpath.Filter {
	filter, own := m.Filter.forLibrary(), m.Kind.GroupVersion()
	filters := map[fieldpath.APIVersion]fieldpath.Filter{fieldpath.APIVersion(own.String()): filter}
	for _, e := range live.(metav1.Object).GetManagedFields() {
		if gv, err := schema.ParseGroupVersion(e.APIVersion); err == nil && gv != own && m.Others != nil && m.Others.Filters(gv, m.Subresource) {
			filters[fieldpath.APIVersion(e.APIVersion)] = filter
		}
	}
	return filters
}

// scheme gives the library access to a manager's versions.
type scheme struct{ m Manager }

func (s scheme) version(gv schema.GroupVersion) (Version, error) {
	if gv == s.m.Kind.GroupVersion() {
		return s.m.Version, nil
	}
	if s.m.Others != nil {
		if v, ok := s.m.Others.Version(gv); ok {
			return v, nil
		}
	}
	// With this error, the library drops the entries of the version.
	return Version{}, runtime.NewNotRegisteredErrForKind("skiff", gv.WithKind(s.m.Kind.Kind))
}

func (s scheme) versionOf(obj runtime.Object) (Version, error) {
	return s.version(obj.GetObjectKind().GroupVersionKind().GroupVersion())
}

// ObjectToTyped implements managedfields.TypeConverter.
func (s scheme) ObjectToTyped(obj runtime.Object, opts ...typed.ValidationOptions) (*typed.TypedValue, error) {
	v, err := s.versionOf(obj)
	if err != nil {
		return nil, err
	}
	return v.Types.ObjectToTyped(obj, opts...)
}

// TypedToObject implements managedfields.TypeConverter.
func (s scheme) TypedToObject(value *typed.TypedValue) (runtime.Object, error) {
	return s.m.Types.TypedToObject(value)
}

// ConvertToVersion implements runtime.ObjectConvertor.
func (s scheme) ConvertToVersion(obj runtime.Object, target runtime.GroupVersioner) (runtime.Object, error) {
	gv, _ := target.(schema.GroupVersion)
	to, err := s.version(gv)
	if err != nil {
		return nil, err
	}
	from, err := s.versionOf(obj)
	if err != nil {
		return nil, err
	}
	if u, ok := obj.(runtime.Unstructured); ok {
		if obj, err = from.objectOf(u.UnstructuredContent()); err != nil {
			return nil, err
		}
		obj.GetObjectKind().SetGroupVersionKind(from.Kind)
	}
	if from.Kind == to.Kind {
		return obj, nil
	}
	return s.m.Others.ConvertVersion(obj, to.Kind)
}

// Convert implements runtime.ObjectConvertor. The library does not call it.
func (scheme) Convert(_, _, _ any) error { return errors.ErrUnsupported }

// ConvertFieldLabel implements runtime.ObjectConvertor. The library does not call it.
func (scheme) ConvertFieldLabel(schema.GroupVersionKind, string, string) (string, string, error) {
	return "", "", errors.ErrUnsupported
}

// Default implements runtime.ObjectDefaulter. The registry sets the defaults later.
func (scheme) Default(runtime.Object) {}

// New implements runtime.ObjectCreater.
func (s scheme) New(schema.GroupVersionKind) (runtime.Object, error) { return s.m.empty(), nil }

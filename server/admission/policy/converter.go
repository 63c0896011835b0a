package policy

import (
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/structured-merge-diff/v6/typed"

	"skiff/server/admission"
)

// lazyConverter is the managedfields.TypeConverter of a kind. Its schema is only loaded for apply
// configurations, not for JSON patches.
type lazyConverter struct {
	versions admission.Versions
	kind     schema.GroupVersionKind
}

func (l lazyConverter) ObjectToTyped(obj runtime.Object, options ...typed.ValidationOptions) (*typed.TypedValue, error) {
	c, err := l.versions.TypeConverter(l.kind)
	if err != nil {
		return nil, err
	}
	return c.ObjectToTyped(obj, options...)
}

func (l lazyConverter) TypedToObject(value *typed.TypedValue) (runtime.Object, error) {
	c, err := l.versions.TypeConverter(l.kind)
	if err != nil {
		return nil, err
	}
	return c.TypedToObject(value)
}

package helmchart

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Unexplained returns the first of a chart's objects that differs by more than a tenant may decide from those that the
// chart has without the tenant's input, or nil. namespace is that of the release if all this input comes from there, and
// otherwise "". isSetting is IsSetting for all charts there.
// The tenant may decide:
//
//   - that an object is left out;
//   - the Secrets and ConfigMaps of that namespace;
//   - strings, and the keptFields, in other objects of that namespace, unless a tenant could not write them at will;
//   - the caBundle of any object, which comes from the Secret with the key of a webhook.
func Unexplained(objects, without []*unstructured.Unstructured, namespace string, isSetting func(kind, name string) bool) *unstructured.Unstructured {
	without = slices.Clone(without)
	for _, o := range objects {
		kind := o.GroupVersionKind().GroupKind()
		isData := kind.Group == "" && (kind.Kind == "Secret" || kind.Kind == "ConfigMap")
		isInput := isData && (len(ReleasesOf(o)) > 0 || isSetting(kind.Kind, o.GetName()))
		local := namespace != "" && o.GetNamespace() == namespace && !isInput && !isRestricted(kind)
		if local && isData {
			continue
		}
		fits := func(other *unstructured.Unstructured) bool {
			return other.GroupVersionKind() == o.GroupVersionKind() && other.GetNamespace() == o.GetNamespace() && alike(o.Object, other.Object, local)
		}
		// Hooks can have random names, so the name only says which object to prefer.
		i := slices.IndexFunc(without, func(other *unstructured.Unstructured) bool { return other.GetName() == o.GetName() && fits(other) })
		if i < 0 {
			i = slices.IndexFunc(without, fits)
		}
		if i < 0 {
			return o
		}
		without = slices.Delete(without, i, i+1)
	}
	return nil
}

// isRestricted reports whether objects of a kind grant rights, install charts, or direct traffic to addresses.
func isRestricted(kind schema.GroupKind) bool {
	return slices.Contains([]string{"rbac.authorization.k8s.io", Group, "discovery.k8s.io"}, kind.Group) || kind == schema.GroupKind{Kind: "Endpoints"}
}

// keptFields are those that charts copy from their installed objects, because the cluster has set them, or compute from Secrets.
var keptFields = []string{"annotations", "labels", "replicas", "volumeName", "clusterIP", "clusterIPs", "nodePort"}

// alike reports whether two values of JSON have the same structure, and unless loose is set, the same strings.
func alike(a, b any, loose bool) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(decisive(a, loose), decisive(b, loose), func(a, b any) bool { return alike(a, b, loose) })
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, func(a, b any) bool { return alike(a, b, loose) })
	case string:
		_, ok := b.(string)
		return ok && loose || a == b
	}
	return a == b
}

// decisive returns the fields that must not differ.
func decisive(fields map[string]any, loose bool) map[string]any {
	fields = maps.Clone(fields)
	maps.DeleteFunc(fields, func(name string, _ any) bool { return name == "caBundle" || loose && slices.Contains(keptFields, name) })
	return fields
}

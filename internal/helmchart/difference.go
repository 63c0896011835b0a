package helmchart

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Unexplained returns the first of a chart's objects that differs by more than a tenant may decide from those that the
// chart has without the tenant's input, or nil. namespace is that of the release. The tenant may decide:
//
//   - that an object is left out;
//   - the Secrets and ConfigMaps of that namespace, unless it is kube-system, where a Secret can be a join token;
//   - strings, and the keptFields, in other objects of that namespace, unless they grant rights or install charts;
//   - the caBundle of any object, which comes from the Secret with the key of a webhook.
func Unexplained(objects, without []*unstructured.Unstructured, namespace string) *unstructured.Unstructured {
	without = slices.Clone(without)
	for _, o := range objects {
		kind := o.GroupVersionKind().GroupKind()
		local := o.GetNamespace() == namespace && kind.Group != "rbac.authorization.k8s.io" && kind.Group != Group
		isData := local && kind.Group == "" && (kind.Kind == "Secret" || kind.Kind == "ConfigMap")
		if isData && namespace != metav1.NamespaceSystem {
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

// Package objectstest makes listings for tests.
package objectstest

import (
	"cmp"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/yaml"

	"skiff/internal/migrate/objects"
)

// Listing returns the objects in a YAML list, and the namespace kube-system. Their default UID is KIND/NAME.
func Listing(t testing.TB, list string) *objects.Listing {
	t.Helper()
	var items []any
	if err := yaml.Unmarshal([]byte(list+"\n- {apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}"), &items); err != nil {
		t.Fatal(err)
	}
	l := &objects.Listing{}
	for _, item := range items {
		u := &unstructured.Unstructured{Object: item.(map[string]any)}
		u.SetUID(cmp.Or(u.GetUID(), types.UID(u.GetKind()+"/"+u.GetName())))
		resource, _ := meta.UnsafeGuessKindToResource(u.GroupVersionKind())
		l.Objects = append(l.Objects, objects.New(u, strings.Replace(resource.Resource, "gatewaies", "gateways", 1)))
	}
	return l
}

package registry_test

import (
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"

	"skiff/server/registry"
	"skiff/store/storetest"
)

// TestFieldSelectors combines conditions that need only the key, the encoded object, or the
// decoded object.
func TestFieldSelectors(t *testing.T) {
	s := newStore(t, storetest.NewMemory(t), &registry.Resource{
		Plural: "pods", Singular: "pod", Kind: "Pod", Namespaced: true,
		Versions:   []registry.Version{{Name: "v1", New: registry.New[corev1.Pod](), NewList: registry.New[corev1.PodList]()}},
		FieldNames: []string{"spec.nodeName", "spec.hostNetwork"},
		WireFields: []string{"spec.nodeName"},
		Fields: func(obj registry.Object) fields.Set {
			spec := obj.(*corev1.Pod).Spec
			return fields.Set{"spec.nodeName": spec.NodeName, "spec.hostNetwork": strconv.FormatBool(spec.HostNetwork)}
		},
	})
	for _, pod := range []*corev1.Pod{
		{Namespace: "a", Name: "one", Spec: corev1.PodSpec{NodeName: "n1"}},
		{Namespace: "a", Name: "two", Spec: corev1.PodSpec{NodeName: "n2", HostNetwork: true}},
		{Namespace: "b", Name: "one", Spec: corev1.PodSpec{NodeName: "n1", HostNetwork: true}},
		{Namespace: "b", Name: "new"},
	} {
		if _, err := s.Create(t.Context(), pod, registry.Hooks{}, false); err != nil {
			t.Fatal(err)
		}
	}
	for selector, want := range map[string]string{
		"":                                       "a/one a/two b/new b/one",
		"metadata.name=one":                      "a/one b/one",
		"metadata.name!=one":                     "a/two b/new",
		"metadata.namespace=b":                   "b/new b/one",
		"metadata.namespace!=b":                  "a/one a/two",
		"metadata.namespace=a,metadata.name=one": "a/one",
		"spec.nodeName=n1":                       "a/one b/one",
		"spec.nodeName=":                         "b/new",
		"spec.nodeName!=":                        "a/one a/two b/one",
		"spec.nodeName!=n1,metadata.name!=new":   "a/two",
		"spec.nodeName=n1,spec.nodeName=n2":      "",
		"spec.hostNetwork=true":                  "a/two b/one",
		"spec.hostNetwork=true,spec.nodeName=n1": "b/one",
		"spec.hostNetwork!=true,metadata.name=one,metadata.namespace=a": "a/one",
	} {
		if got := selected(t, s, fields.ParseSelectorOrDie(selector)); got != want {
			t.Errorf("%q selects %q, want %q", selector, got, want)
		}
	}
	if got := selected(t, s, fields.Nothing()); got != "" {
		t.Errorf("fields.Nothing() selects %q, want no objects", got)
	}
}

func selected(t *testing.T, s *registry.Store, selector fields.Selector) string {
	t.Helper()
	list, err := s.List(t.Context(), registry.ListOptions{Selector: registry.Selector{Fields: selector}})
	if err != nil {
		t.Fatalf("%q: %v", selector, err)
	}
	names := make([]string, len(list.Items))
	for i, item := range list.Items {
		namespace, name := s.Name(item.Key)
		names[i] = namespace + "/" + name
	}
	return strings.Join(names, " ")
}

// TestIndexedField selects among enough pods for the store to use an index.
func TestIndexedField(t *testing.T) {
	s := newStore(t, storetest.NewMemory(t), &registry.Resource{
		Plural: "pods", Singular: "pod", Kind: "Pod", Namespaced: true,
		Versions:     []registry.Version{{Name: "v1", New: registry.New[corev1.Pod](), NewList: registry.New[corev1.PodList]()}},
		FieldNames:   []string{"spec.nodeName", "spec.schedulerName"},
		WireFields:   []string{"spec.nodeName", "spec.schedulerName"},
		IndexedField: "spec.nodeName",
	})
	specs := make([]corev1.PodSpec, 1100)
	for i := range specs {
		specs[i].NodeName = "full"
	}
	specs[1], specs[2], specs[3] = corev1.PodSpec{}, corev1.PodSpec{NodeName: "n"}, corev1.PodSpec{NodeName: "n", SchedulerName: "s"}
	for i, spec := range specs {
		pod := &corev1.Pod{Namespace: "a", Name: "p" + strconv.Itoa(i), Spec: spec}
		if _, err := s.Create(t.Context(), pod, registry.Hooks{}, false); err != nil {
			t.Fatal(err)
		}
	}
	for selector, want := range map[string]string{
		"spec.nodeName=n":                      "a/p2 a/p3",
		"spec.nodeName=":                       "a/p1",
		"spec.nodeName=none":                   "",
		"spec.nodeName!=full":                  "a/p1 a/p2 a/p3",
		"spec.schedulerName=s":                 "a/p3",
		"spec.nodeName=n,spec.schedulerName=s": "a/p3",
		"spec.nodeName=n,metadata.namespace=a": "a/p2 a/p3",
		"spec.nodeName=n,spec.nodeName=full":   "",
	} {
		if got := selected(t, s, fields.ParseSelectorOrDie(selector)); got != want {
			t.Errorf("%q selects %q, want %q", selector, got, want)
		}
	}
	list, err := s.List(t.Context(), registry.ListOptions{Selector: registry.Selector{Fields: fields.OneTermEqualSelector("spec.nodeName", "n")}, Limit: 2})
	if err != nil || list.Continue != "" {
		t.Errorf("got the token %q and %v, want none: a scan would have stopped at the limit, but an index knows that no pod follows", list.Continue, err)
	}
}

package fieldmanager_test

import (
	"maps"
	"math/rand"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/randfill"
	"sigs.k8s.io/structured-merge-diff/v6/schema"

	"skiff/server/api/fieldmanager"
	"skiff/server/api/typeconverter"
)

// generator makes random content for a kind. It has few values, so that writes overlap.
type generator struct {
	*rand.Rand
	t       *testing.T
	version fieldmanager.Version
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.Intn(len(values))] }

func (g generator) text() string {
	return pick(g.Rand, "", "a", "a", "b", "b", "a b", "a!", "TCP", "<é>", `q"\`)
}

func (g generator) number() int64 { return pick[int64](g.Rand, 0, -1, 8, 80, 443) }

// object returns the content of a new object.
func (g generator) object() map[string]any {
	obj := g.version.New()
	if _, ok := obj.(runtime.Unstructured); ok {
		t, err := g.version.Types.Type()
		if err != nil {
			g.t.Fatal(err)
		}
		content := g.fields(t.Map, 4)
		content["metadata"] = map[string]any{"labels": map[string]any{g.text(): g.text()}}
		return content
	}
	randfill.New().RandSource(g.Rand).NilChance(0.6).NumElements(0, 2).MaxDepth(14).Funcs(
		func(s *corev1.Protocol, _ randfill.Continue) { *s = corev1.Protocol(g.text()) },
		func(s *types.UID, _ randfill.Continue) { *s = types.UID(g.text()) },
		func(s *string, _ randfill.Continue) { *s = g.text() },
		func(n *int32, _ randfill.Continue) { *n = int32(g.number()) },
		func(n *int64, _ randfill.Continue) { *n = g.number() },
		func(q *resource.Quantity, _ randfill.Continue) {
			*q = resource.MustParse(pick(g.Rand, "1", "1000m", "2"))
		},
		func(t *metav1.Time, _ randfill.Continue) {
			t.Time = pick(g.Rand, time.Time{}, time.Unix(1, 0), time.Unix(2, 0))
		},
		func(v *intstr.IntOrString, _ randfill.Continue) { *v = intstr.Parse(pick(g.Rand, "1", "a")) },
		func(e *runtime.RawExtension, _ randfill.Continue) {
			e.Raw = []byte(pick(g.Rand, `{"a":1}`, `{"b":{}}`))
		},
		func(j *apiextensionsv1.JSON, _ randfill.Continue) { j.Raw = []byte(pick(g.Rand, `1`, `["a"]`)) },
		func(*[]metav1.ManagedFieldsEntry, randfill.Continue) {},
	).Fill(obj)
	return g.contentOf(obj)
}

func (g generator) contentOf(obj runtime.Object) map[string]any {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(fieldmanager.WithoutEntries(obj))
	if err != nil {
		g.t.Fatal(err)
	}
	return runtime.DeepCopyJSON(content)
}

// named sets the fields that identify an object.
func (g generator) named(content map[string]any) *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: runtime.DeepCopyJSON(content)}
	if u.Object["metadata"] == nil {
		delete(u.Object, "metadata")
	}
	u.SetGroupVersionKind(g.version.Kind)
	u.SetName("name")
	u.SetUID("uid")
	return u
}

func (g generator) objectOf(content map[string]any) runtime.Object {
	obj := g.version.New()
	if _, ok := obj.(runtime.Unstructured); ok {
		return g.named(content)
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(g.named(content).Object, obj); err != nil {
		g.t.Fatal(err)
	}
	return obj
}

func (g generator) value(t *typeconverter.Type, depth int) any {
	switch form := g.Intn(3); {
	case t.Map != nil && (form == 0 || t.Scalar == ""):
		return g.fields(t.Map, depth-1)
	case t.List != nil && (form == 1 || t.Scalar == ""):
		list := []any{}
		for range min(g.Intn(3), max(depth, 0)) {
			list = append(list, g.value(t.List.Elem, depth-1))
		}
		return list
	case t.Scalar == schema.Numeric:
		return g.number()
	}
	return g.text()
}

func (g generator) fields(m *typeconverter.Map, depth int) map[string]any {
	content := map[string]any{}
	for _, f := range m.Fields {
		if f.Name != "metadata" && (f.Name == "name" || g.Intn(3) > 0) {
			content[f.Name] = g.value(f.Type, depth)
		}
	}
	for i := 0; m.Elem != nil && depth > 0 && i < g.Intn(4); i++ {
		content[g.text()] = g.value(m.Elem, depth)
	}
	return content
}

// mix returns x with some parts from y. With drop, it also removes parts or sets them to null.
func (g generator) mix(x, y any, drop bool) any {
	switch x := x.(type) {
	case map[string]any:
		other, _ := y.(map[string]any)
		out := maps.Clone(x)
		for _, key := range slices.Sorted(maps.Keys(other)) {
			if _, ok := x[key]; !ok && g.Intn(6) == 0 {
				out[key] = other[key]
			}
		}
		for _, key := range slices.Sorted(maps.Keys(x)) {
			switch n := g.Intn(24); {
			case drop && n < 5 && key != "name":
				delete(out, key)
			case drop && n == 5 && key != "name":
				out[key] = nil
			default:
				out[key] = g.mix(x[key], other[key], drop)
			}
		}
		return out
	case []any:
		other, _ := y.([]any)
		out := []any{}
		for _, v := range x {
			if len(other) > 0 && g.Intn(8) == 0 {
				out, other = append(out, other[0]), other[1:]
			}
			if len(other) > 0 {
				v = g.mix(v, other[0], drop)
			}
			if !drop || g.Intn(6) > 0 {
				out = append(out, v)
			}
		}
		return out
	}
	if y != nil && g.Intn(12) == 0 {
		return y
	}
	return x
}

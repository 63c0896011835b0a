package transcode_test

import (
	"encoding/json"
	"errors"
	"maps"
	"math/rand"
	"reflect"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes/scheme"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"
	"sigs.k8s.io/randfill"

	"skiff/server/api/transcode"
)

type object interface {
	runtime.Object
	metav1.Object
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

func filler(seed int64) *randfill.Filler {
	one := func(c randfill.Continue, texts ...string) string { return texts[c.Intn(len(texts))] }
	return randfill.New().RandSource(rand.NewSource(seed)).NilChance(0.4).NumElements(0, 2).MaxDepth(16).Funcs(
		func(s *string, c randfill.Continue) {
			*s = one(c, "", "", "plain", `"\`, "<&>", "\n\x00\x7f", "é\u2028", "\xff")
		},
		func(n *int32, c randfill.Continue) { *n = int32(c.Intn(3) - 1) },
		func(q *resource.Quantity, c randfill.Continue) {
			*q = resource.MustParse(one(c, "0", "1000m", "0.1", "1.5Gi", "1e3", "12e-9", "-1024Ki", "+1", "1.0001n"))
		},
		func(t *metav1.Time, c randfill.Continue) {
			t.Time = []time.Time{{}, time.Unix(0, 0), time.Unix(-5, 0), time.Unix(1<<31, 7)}[c.Intn(4)]
		},
		func(v *intstr.IntOrString, c randfill.Continue) { *v = intstr.Parse(one(c, "0", "-1", "", "5%")) },
		func(e *runtime.RawExtension, c randfill.Continue) { e.Raw = []byte(one(c, `{ "a": 1 }`, `{}`)) },
		func(j *apiextensionsv1.JSON, c randfill.Continue) { j.Raw = []byte(one(c, `{ "a": "<" }`, `1`, ``)) },
		func(n *float64, c randfill.Continue) { *n = []float64{0, -1, 0.5, 1e21, 1e-7}[c.Intn(5)] },
		func(s *apiextensionsv1.JSONSchemaProps, c randfill.Continue) {
			c.FillNoCustom(s)
			s.MultipleOf = nil // schemas with it are decoded
		},
		func(f *metav1.FieldsV1, c randfill.Continue) {
			f.SetRawString(one(c, `{}`, `{"f:a":{".":{},"k:{\"b\":1}":{}},"f:b":{}}`, `{ }`, `{"f:<":{}}`, `{"a":1}`))
		},
	)
}

// decoded returns the JSON that a value has after it has been decoded.
func decoded(t reflect.Type, value []byte, typ metav1.TypeMeta) ([]byte, error) {
	obj := reflect.New(t).Interface().(object)
	if err := obj.Unmarshal(value); err != nil {
		return nil, err
	}
	obj.SetResourceVersion("7")
	obj.GetObjectKind().SetGroupVersionKind(typ.GroupVersionKind())
	return json.Marshal(obj)
}

// TestLikeDecoding compares random objects of all kinds.
func TestLikeDecoding(t *testing.T) {
	compared, others := 0, runtime.NewScheme()
	if err := errors.Join(apiextensionsv1.AddToScheme(others), apiregistrationv1.AddToScheme(others), metricsv1beta1.AddToScheme(others)); err != nil {
		t.Fatal(err)
	}
	kinds := maps.Clone(scheme.Scheme.AllKnownTypes())
	maps.Copy(kinds, others.AllKnownTypes())
	for kind, goType := range kinds {
		for seed := range int64(10) {
			obj, ok := reflect.New(goType).Interface().(object)
			if !ok {
				break
			}
			filler(seed).Fill(obj)
			value, err := obj.Marshal()
			if err != nil {
				t.Fatal(err)
			}
			typ := []metav1.TypeMeta{{}, {APIVersion: "group/v1", Kind: "Kind"}}[seed%2]
			want, err := decoded(goType, value, typ)
			if err != nil {
				t.Fatal(err)
			}
			got, ok := transcode.For(obj).AppendJSON([]byte("["), value, 7, typ, nil)
			if !ok {
				t.Errorf("%s, seed %d: not transcoded", kind, seed)
				break
			}
			if compared++; string(got) != "["+string(want) {
				t.Errorf("%s, seed %d:\ngot  %s\nwant %s", kind, seed, got[1:], want)
				break
			}
		}
	}
	if compared < 1000 {
		t.Errorf("compared only %d objects", compared)
	}
}

// TestSchemas compares random schemas, which objects only have at a depth where they get few fields.
func TestSchemas(t *testing.T) {
	for seed := range int64(100) {
		schema := &apiextensionsv1.JSONSchemaProps{}
		filler(seed).MaxDepth(8).Fill(schema)
		value, err := schema.Marshal()
		if *schema = (apiextensionsv1.JSONSchemaProps{}); err != nil || schema.Unmarshal(value) != nil {
			t.Fatal("cannot encode and decode it", err)
		}
		want, _ := json.Marshal(schema)
		if got, ok := transcode.For(schema).AppendJSON(nil, value, 0, metav1.TypeMeta{}, nil); !ok || string(got) != string(want) {
			t.Fatalf("seed %d:\ngot  %s\nwant %s", seed, got, want)
		}
	}
}

// TestCache encodes a list whose objects differ in one part at a time, or only in their revision.
func TestCache(t *testing.T) {
	pod, cache := &corev1.Pod{}, new(transcode.Cache)
	parts := []any{&pod.ObjectMeta, &pod.Labels, &pod.Spec.Containers, &pod.Spec.InitContainers, &pod.Status, new(int)}
	for i := range int64(300) {
		filler(i % 7).Fill(parts[i%int64(len(parts))])
		pod.Spec.Hostname = strings.Repeat(string(rune('a'+i%2)), 40)
		value, err := pod.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		want, _ := transcode.For(pod).AppendJSON(nil, value, i+1, metav1.TypeMeta{}, nil)
		if got, ok := transcode.For(pod).AppendJSON(nil, value, i+1, metav1.TypeMeta{}, cache); !ok || string(got) != string(want) {
			t.Fatalf("object %d:\ngot  %s\nwant %s", i, got, want)
		}
	}
}

// TestBrokenFields checks that managed fields cannot end a document early or make it invalid.
func TestBrokenFields(t *testing.T) {
	tooDeep := strings.Repeat(`{"a":`, 10001) + `{}` + strings.Repeat(`}`, 10001)
	for _, raw := range []string{`{`, `{}}`, `{},"a":{}`, `{"a":{}"b":{}}`, `{"a":{},}`, `{,"a":{}}`, `{"a\":{}}`, `{"a":{}`, `{{}}`, tooDeep} {
		pod := &corev1.Pod{}
		pod.ManagedFields = []metav1.ManagedFieldsEntry{{FieldsV1: metav1.NewFieldsV1(raw)}}
		value, err := pod.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if js, ok := transcode.For(pod).AppendJSON(nil, value, 1, metav1.TypeMeta{}, nil); ok {
			t.Errorf("%s: got %s", raw, js)
		}
	}
}

// FuzzAppendJSON checks that damaged values give valid JSON or none.
func FuzzAppendJSON(f *testing.F) {
	for seed := range int64(5) {
		pod := &corev1.Pod{}
		filler(seed).Fill(pod)
		value, err := pod.Marshal()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(value)
		f.Add(value[:len(value)/2])
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		if js, ok := transcode.For(&corev1.Pod{}).AppendJSON(nil, value, 1, metav1.TypeMeta{}, nil); ok && !json.Valid(js) {
			t.Errorf("invalid JSON: %s", js)
		}
	})
}

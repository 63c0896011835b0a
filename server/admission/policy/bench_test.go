package policy_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

// oneVersion is admission.Versions for a resource with one version.
type oneVersion struct{ admission.Versions }

func (oneVersion) Equivalents() []admission.Equivalent { return nil }

func (oneVersion) Convert(obj apiruntime.Object, _ schema.GroupVersionKind) (apiruntime.Object, error) {
	return obj.DeepCopyObject(), nil
}

// BenchmarkPolicies measures the admission of a config map. Policies for other resources must cost
// nothing, and those that match the same each, however many there are.
func BenchmarkPolicies(b *testing.B) {
	const plain = `validations: [{expression: "object.data.a != '%d'"}]`
	for _, c := range []struct{ name, spec string }{
		{"other", on("pods") + plain},
		{"matching", on("configmaps") + plain},
		{"variables", on("configmaps") + `variables: [{name: a, expression: object.data.a}], validations: [{expression: "variables.a != '%d'"}]`},
	} {
		for _, n := range []int{10, 100, 1000} {
			b.Run(fmt.Sprint(c.name, "/", n), func(b *testing.B) { benchmark(b, c.spec, n) })
		}
	}
}

func benchmark(b *testing.B, spec string, n int) {
	s := newServer(b)
	for i := range n {
		name := fmt.Sprint("p", i)
		s.must(validating(name, fmt.Sprintf(spec, i)), strings.Replace(bindValidating(name, "Deny", ""), "policyName: p", "policyName: "+name, 1))
	}
	s.informers.Start(b.Context())
	if err := s.informers.WaitForCacheSync(b.Context()); err != nil {
		b.Fatal(err)
	}
	obj := &corev1.ConfigMap{Namespace: "default", Name: "c", Data: map[string]string{"a": "x"}}
	a := at.Write(admission.Create, "configmaps", obj, nil, bob)
	a.Kind, a.Versions = corev1.SchemeGroupVersion.WithKind("ConfigMap"), oneVersion{}
	validate := func() {
		if err := s.chain.Validate(b.Context(), a); err != nil {
			b.Fatal(err)
		}
	}
	before := heap()
	validate() // compiles
	compiled := heap() - before
	b.ReportAllocs()
	for b.Loop() {
		validate()
	}
	b.ReportMetric(compiled/float64(n)/1024, "KiB/policy")
}

func heap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

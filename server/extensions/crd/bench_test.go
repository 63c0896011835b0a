package crd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/store"
)

// storeLargeDefinitions stores established definitions like those of Crossplane's providers: two
// versions with 200 described fields each, 120 KiB in total.
func (s *server) storeLargeDefinitions(n int) {
	fields := map[string]apiextensionsv1.JSONSchemaProps{}
	for i := range 200 {
		fields[fmt.Sprint("field", i)] = apiextensionsv1.JSONSchemaProps{Type: "string", Description: strings.Repeat("text ", 50)}
	}
	version := apiextensionsv1.CustomResourceDefinitionVersion{
		Name: "v1", Served: true, Storage: true, Subresources: &apiextensionsv1.CustomResourceSubresources{Status: &apiextensionsv1.CustomResourceSubresourceStatus{}},
		Schema: &apiextensionsv1.CustomResourceValidation{OpenAPIV3Schema: &apiextensionsv1.JSONSchemaProps{Type: "object", Properties: fields}},
	}
	for _, name := range []string{"Synced", "Ready", "Name", "Age"} {
		version.AdditionalPrinterColumns = append(version.AdditionalPrinterColumns, column{Name: name, Type: "string", JSONPath: ".status.conditions[?(@.type=='Ready')].status"})
	}
	beta := version
	beta.Name, beta.Storage = "v1beta1", false
	for i := range n {
		names, group := apiextensionsv1.CustomResourceDefinitionNames{Plural: fmt.Sprint("things", i), Kind: fmt.Sprint("Thing", i)}, fmt.Sprintf("g%d.example.com", i/8)
		d := &apiextensionsv1.CustomResourceDefinition{
			Name: names.Plural + "." + group, UID: types.UID(names.Kind),
			Spec:   apiextensionsv1.CustomResourceDefinitionSpec{Group: group, Names: names, Versions: []apiextensionsv1.CustomResourceDefinitionVersion{version, beta}},
			Status: apiextensionsv1.CustomResourceDefinitionStatus{AcceptedNames: names},
		}
		setCondition(d, apiextensionsv1.Established, true, "InitialNamesAccepted", "the initial names have been accepted")
		value, err := d.Marshal()
		if err == nil {
			_, err = s.store.Txn(s.t.Context(), store.Op{Key: prefix + d.Name, Value: value})
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // pools keep their content for one cycle
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// idleMemory returns the heap per definition of a server that has served discovery. It excludes the
// store, which keeps its values on disk.
func idleMemory(t testing.TB, definitions int) int {
	s := newServer(t)
	s.storeLargeDefinitions(definitions)
	before := liveHeap()
	s.must("GET", "/apis/g0.example.com/v1", "")
	defer runtime.KeepAlive(s)
	return (liveHeap() - before) / definitions
}

func TestIdleMemory(t *testing.T) {
	if got := idleMemory(t, 100); got > 16<<10 {
		t.Errorf("an idle definition takes %d bytes", got)
	}
}

func BenchmarkDefinitions(b *testing.B) {
	s := newServer(b)
	s.storeLargeDefinitions(1000)
	b.Run("start", func(b *testing.B) {
		for b.Loop() {
			newServerOn(b, s.store).must("GET", "/apis/g0.example.com/v1", "")
		}
		b.ReportMetric(float64(idleMemory(b, 1000)), "idle-B/definition")
	})
	s.must("GET", "/apis", "")
	b.Run("discovery", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			s.send("GET", "/apis", "", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")
		}
	})
}

// discard is a ResponseWriter that does not keep the body.
type discard struct{ *httptest.ResponseRecorder }

func (discard) Write(b []byte) (int, error) { return len(b), nil }

func (s *server) send(method, path, body, accept string) {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), discard{httptest.NewRecorder()}
	r.Header.Set("Accept", accept)
	if s.ServeHTTP(w, r); w.Code >= http.StatusBadRequest {
		s.t.Fatalf("%s %s: %d", method, path, w.Code)
	}
}

func BenchmarkObjects(b *testing.B) {
	const schema = `schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, x-kubernetes-validations: [{rule: self.size < 100}], properties: {
size: {type: integer, default: 1}, parts: {type: array, items: {type: object, properties: {name: {type: string}, value: {type: string}}}}}}}}}`
	part := `{"name":"part","value":"` + strings.Repeat("x", 60) + `"}`
	object := `{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"generateName":"w-","labels":{"app":"a"}},"spec":{"parts":[` + strings.Repeat(part+",", 7) + part + `]}}`
	s := newServer(b)
	s.define(`versions: [{name: v1, served: true, storage: true, ` + schema + `}, {name: v2, served: true, storage: false, ` + schema + `}]`)
	for range 10_000 {
		s.send("POST", widgets("v1"), object, "")
	}
	for _, r := range []struct{ name, method, path, body, accept string }{
		{"list 10000", "GET", widgets("v1"), "", ""},
		{"list 10000 in another version", "GET", widgets("v2"), "", ""},
		{"list 10000 by label", "GET", widgets("v1") + "?labelSelector=app", "", ""},
		{"list 10000 as metadata", "GET", widgets("v1"), "", "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"},
		{"create", "POST", widgets("v1"), object, ""},
	} {
		b.Run(r.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				s.send(r.method, r.path, r.body, r.accept)
			}
		})
	}
}

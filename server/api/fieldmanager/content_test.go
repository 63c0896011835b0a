package fieldmanager_test

import (
	"encoding/json"
	"math/rand"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"skiff/server/api/fieldmanager"
	"skiff/server/registry/builtin"
)

// TestContentLikeLibrary compares the conversions from and to unstructured content with
// apimachinery's, for random objects of all built-in kinds.
func TestContentLikeLibrary(t *testing.T) {
	for _, resource := range builtin.Resources(builtin.Deps{}) {
		for _, served := range resource.Versions {
			version := versionOf(served.New(), "")
			for seed := range 5 {
				g := generator{rand.New(rand.NewSource(int64(seed))), t, version}
				live := g.objectOf(g.object())
				before, err := fieldmanager.ContentOf(version, live)
				if want := g.contentOf(live); err != nil || !reflect.DeepEqual(before, want) {
					t.Fatalf("%T, seed %d: error %v, and the content differs by:\n%s", live, seed, err, cmp.Diff(want, before))
				}
				g.compareChanged(live, before, g.named(g.mix(before, g.object(), seed%2 == 0).(map[string]any)).Object)
			}
		}
	}
}

// TestContentOfSchemas covers each form of the values that can be a schema or something else.
func TestContentOfSchemas(t *testing.T) {
	d := &apiextensionsv1.CustomResourceDefinition{}
	if err := yaml.UnmarshalStrict([]byte(`spec: {versions: [{schema: {openAPIV3Schema: {additionalProperties: true, properties: {
a: {items: {minimum: 1, maximum: 1.5, default: {b: [1]}, additionalProperties: {items: {}}}}, b: {items: [{type: string}]}, c: {additionalProperties: false}}}}}]}`), d); err != nil {
		t.Fatal(err)
	}
	got, err := fieldmanager.ContentOf(versionOf(d, ""), d)
	want, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(d)
	gotJSON, _ := json.Marshal(got["spec"])
	wantJSON, _ := json.Marshal(want["spec"])
	if err != nil || string(gotJSON) != string(wantJSON) {
		t.Errorf("got %s and error %v, want %s", gotJSON, err, wantJSON)
	}
}

func (g generator) compareChanged(live runtime.Object, before, after map[string]any) {
	want := g.version.New()
	wantErr := runtime.DefaultUnstructuredConverter.FromUnstructured(after, want)
	typ, err := g.version.Types.Type()
	if err != nil {
		g.t.Fatal(err)
	}
	got, err := fieldmanager.ChangedObject(g.version, typ, live, before, after)
	if (err == nil) != (wantErr == nil) {
		g.t.Fatalf("%T: the error is %v, want %v", live, err, wantErr)
	}
	if err == nil && !reflect.DeepEqual(g.contentOf(got), g.contentOf(want)) {
		g.t.Fatalf("%T: the changed object differs by:\n%s", live, cmp.Diff(g.contentOf(want), g.contentOf(got)))
	}
	if !reflect.DeepEqual(g.contentOf(live), before) {
		g.t.Fatalf("%T: the live object was modified", live)
	}
}

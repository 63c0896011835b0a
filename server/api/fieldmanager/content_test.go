package fieldmanager_test

import (
	"math/rand"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime"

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

package crd

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
)

const usualMetadata = `{"metadata": {"name": "a", "generateName": "a-", "namespace": "b", "uid": "c", "resourceVersion": "1", "generation": 2,
"creationTimestamp": "2026-01-02T03:04:05Z", "labels": {"d": ""}, "annotations": {"e": "f"}, "finalizers": ["g"],
"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "h", "uid": "i", "controller": true, "blockOwnerDeletion": false}],
"managedFields": [{"manager": "j", "operation": "Update", "apiVersion": "v1", "time": "2026-01-02T03:04:05Z", "subresource": "status",
  "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {".": {}, "f:k": {}}}}]}}`

// TestMetadataLikeLibrary replaces, removes and adds each part of the usual metadata in turn.
func TestMetadataLikeLibrary(t *testing.T) {
	obj, err := unmarshal([]byte(usualMetadata))
	if err != nil {
		t.Fatal(err)
	}
	if !hasOnly(obj["metadata"], isMetadataField) {
		t.Error("the usual metadata needs the library")
	}
	vary(obj, func() {
		got, want := runtime.DeepCopyJSON(obj), runtime.DeepCopyJSON(obj)
		gotResult, wantResult := fmt.Sprint(coerceMetadata(got, true)), fmt.Sprint(coerceByLibrary(want, true))
		if gotResult != wantResult || !reflect.DeepEqual(got, want) {
			t.Fatalf("%v\nbecame %v, %s\nwant   %v, %s", obj, got, gotResult, want, wantResult)
		}
	})
}

var oddValues = []any{
	nil, "", "x", int64(0), int64(1), 1.0, 1.5, true, []any{}, []any{""}, []any{nil}, map[string]any{}, map[string]any{"x": "y"}, map[string]any{"x": nil},
	"2026-01-02T03:04:05+01:00", "2026-01-02T03:04:05.5Z", "0001-01-01T00:00:00Z",
}

// vary calls try for each variant of a value, which it restores afterwards.
func vary(value any, try func()) {
	switch value := value.(type) {
	case map[string]any:
		for _, name := range append(slices.Collect(maps.Keys(value)), "unknown") {
			original, existed := value[name]
			vary(original, try)
			for _, odd := range oddValues {
				value[name] = odd
				try()
			}
			delete(value, name)
			if try(); existed {
				value[name] = original
			}
		}
	case []any:
		for _, item := range value {
			vary(item, try)
		}
	}
}

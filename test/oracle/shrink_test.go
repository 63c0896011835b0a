package oracle

import (
	"maps"
	"slices"
	"testing"
)

// shrink removes everything from a JSON document that is not needed for still to return true.
func shrink(doc map[string]any, still func() bool) {
	for _, k := range slices.Sorted(maps.Keys(doc)) {
		v := doc[k]
		if delete(doc, k); still() {
			continue
		}
		doc[k] = v
		shrinkValue(v, func(v any) { doc[k] = v }, still)
	}
}

func shrinkValue(v any, set func(any), still func() bool) {
	switch v := v.(type) {
	case map[string]any:
		shrink(v, still)
	case []any:
		for i := range slices.Backward(v) {
			less := slices.Delete(slices.Clone(v), i, i+1)
			if set(less); still() {
				v = less
			} else {
				set(v)
			}
		}
		for i := range v {
			shrinkValue(v[i], func(x any) { v[i] = x }, still)
		}
	}
}

func TestShrink(t *testing.T) {
	doc := map[string]any{
		"a": map[string]any{"x": 1, "list": []any{1, map[string]any{"guilty": true, "also": 1}, 3}},
		"b": []any{1, 2},
	}
	guilty := func() bool {
		a, _ := doc["a"].(map[string]any)
		list, _ := a["list"].([]any)
		return slices.ContainsFunc(list, func(v any) bool {
			m, ok := v.(map[string]any)
			return ok && m["guilty"] == true
		})
	}
	shrink(doc, guilty)
	if got, want := show(doc), `{"a":{"list":[{"guilty":true}]}}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

package fieldmanager

import (
	"reflect"
	"slices"

	"sigs.k8s.io/structured-merge-diff/v6/schema"

	"skiff/server/api/typeconverter"
)

// absent stands for a value that unstructured content does not have. nil is null.
var absent any = struct{}{}

func get(m map[string]any, key string) any {
	if v, ok := m[key]; ok {
		return v
	}
	return absent
}

// diff appends the differences below two unstructured values, and returns the mark of the values'
// own path.
func (b *builder) diff(s scope, t *typeconverter.Type, x, y any) mark {
	if !allows(t, x) || !allows(t, y) {
		b.unusual = true
		return unmarked
	}
	m := presence(x != absent, y != absent)
	xMap, _ := x.(map[string]any)
	yMap, _ := y.(map[string]any)
	xList, _ := x.([]any)
	yList, _ := y.([]any)
	switch {
	case len(xMap)+len(yMap) > 0 && !t.Map.Atomic:
		b.requireSameForm(x, y)
		b.diffMaps(s, t.Map, xMap, yMap)
	case len(xList)+len(yList) > 0 && !t.List.Atomic:
		b.requireSameForm(x, y)
		xs, ys := b.items(t.List, xList), b.items(t.List, yList)
		sortItems(b, xs)
		sortItems(b, ys)
		for e, v := range zip(xs, ys, absent) {
			b.diffChild(s, e, t.List.Elem, v[0], v[1])
		}
	case m == unmarked:
		return memberIf(!equal(x, y))
	}
	return m
}

// requireSameForm leaves it to the library if a map or list replaces another form of value.
func (b *builder) requireSameForm(x, y any) {
	if x != nil && x != absent && y != nil && y != absent && reflect.TypeOf(x) != reflect.TypeOf(y) {
		b.unusual = true
	}
}

func (b *builder) diffMaps(s scope, t *typeconverter.Map, x, y map[string]any) {
	keys := make([]string, 0, 8)
	for key, v := range y {
		if !equal(get(x, key), v) {
			keys = append(keys, key)
		}
	}
	for key := range x {
		if _, ok := y[key]; !ok {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		b.diffChild(s, element{key, byField}, t.Of(key), get(x, key), get(y, key))
	}
}

func (b *builder) diffChild(parent scope, e element, t *typeconverter.Type, x, y any) {
	s, m := b.enter(parent, e), unmarked
	if !s.ignored {
		m = b.diff(s, t, x, y)
	}
	b.leave(s, m)
}

// items returns the items of a list that is not atomic, in the list's order.
func (b *builder) items(l *typeconverter.List, list []any) []item[any] {
	items := make([]item[any], len(list))
	for i, v := range list {
		if items[i].value = v; len(l.Keys) == 0 {
			items[i].element = b.valueOf(v)
			continue
		}
		fields, ok := v.(map[string]any)
		b.unusual = b.unusual || !ok
		items[i].element = b.keyOf(l, func(f *typeconverter.Field) any { return get(fields, f.Name) })
	}
	return items
}

// allows reports whether a type allows a value. It does not look into lists and maps.
func allows(t *typeconverter.Type, v any) bool {
	if t == nil {
		return false
	}
	switch v.(type) {
	case map[string]any:
		return t.Map != nil
	case []any:
		return t.List != nil
	case string:
		return t.Scalar == schema.String || t.Scalar == schema.Untyped
	case int64, float64:
		return t.Scalar == schema.Numeric || t.Scalar == schema.Untyped
	case bool:
		return t.Scalar == schema.Boolean || t.Scalar == schema.Untyped
	}
	return v == nil || v == absent
}

// equal reports whether two unstructured values are the same in JSON.
func equal(x, y any) bool {
	switch x := x.(type) {
	case map[string]any:
		y, ok := y.(map[string]any)
		if !ok || len(x) != len(y) {
			return false
		}
		if reflect.ValueOf(x).UnsafePointer() == reflect.ValueOf(y).UnsafePointer() {
			return true
		}
		for key, v := range x {
			if !equal(v, get(y, key)) {
				return false
			}
		}
		return true
	case []any:
		y, ok := y.([]any)
		return ok && slices.EqualFunc(x, y, equal)
	case int64:
		return y == x || y == float64(x)
	case float64:
		n, ok := y.(int64)
		return y == x || ok && float64(n) == x
	case string, bool, nil:
		return x == y
	}
	return x != absent && reflect.DeepEqual(x, y)
}

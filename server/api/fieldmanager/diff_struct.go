package fieldmanager

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"

	"skiff/server/api/typeconverter"
)

// diffGo appends the differences below two Go values as they would be in JSON, and returns the mark
// of the values' own path. The zero Value stands for an absent one.
func (b *builder) diffGo(s scope, t *typeconverter.Type, x, y reflect.Value) mark {
	m := presence(x.IsValid(), y.IsValid())
	x, y = reflect.Indirect(x), reflect.Indirect(y)
	start := len(b.nodes)
	switch {
	case t.Map != nil && !t.Map.Atomic && (t.Marshaler || t.Scalar != ""):
		b.unusual = true // arbitrary JSON
	case t.List != nil && !t.List.Atomic:
		for e, v := range zip(b.goItems(t.List, x), b.goItems(t.List, y), reflect.Value{}) {
			b.diffGoChild(s, e, t.List.Elem, v[0], v[1])
		}
	case t.Map == nil || t.Map.Atomic:
		if m == unmarked && !equalGo(x, y) {
			return member
		}
		return m
	case len(t.Map.Fields) > 0:
		for i := range t.Map.Fields {
			f := &t.Map.Fields[i]
			b.diffGoChild(s, element{f.Name, byField}, f.Type, fieldOf(x, f), fieldOf(y, f))
		}
	case !equalStrings(x, y):
		for e, v := range zip(b.goEntries(x), b.goEntries(y), reflect.Value{}) {
			b.diffGoChild(s, e, t.Map.Elem, v[0], v[1])
		}
	}
	if m == unmarked && len(b.nodes) == start && isNull(x) != isNull(y) {
		return member
	}
	return m
}

func (b *builder) diffGoChild(parent scope, e element, t *typeconverter.Type, x, y reflect.Value) {
	if !x.IsValid() && !y.IsValid() {
		return
	}
	s, m := b.enter(parent, e), unmarked
	if !s.ignored {
		m = b.diffGo(s, t, x, y)
	}
	b.leave(s, m)
}

// presence returns the mark of a value that exists before a write, after it, or both.
func presence(before, after bool) mark {
	if !after {
		return removed
	}
	return memberIf(!before)
}

func isNull(v reflect.Value) bool {
	return !v.IsValid() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.IsNil()
}

// fieldOf returns a struct's field, or the zero Value if JSON omits it.
func fieldOf(v reflect.Value, f *typeconverter.Field) reflect.Value {
	if !v.IsValid() {
		return v
	}
	v = v.FieldByIndex(f.Index)
	omitted := false
	switch kind := v.Kind(); {
	case f.OmitEmpty && (kind == reflect.Map || kind == reflect.Slice):
		omitted = v.Len() == 0
	case f.OmitZero && f.Type.Marshaler && kind == reflect.Struct:
		z, ok := pointerTo(v).(interface{ IsZero() bool })
		omitted = ok && z.IsZero() || !ok && v.IsZero()
	case f.OmitZero || f.OmitEmpty && kind != reflect.Struct:
		omitted = v.IsZero()
	}
	if omitted {
		return reflect.Value{}
	}
	return v
}

// pointerTo avoids a copy of the value if it can.
func pointerTo(v reflect.Value) any {
	if v.CanAddr() {
		return v.Addr().Interface()
	}
	return v.Interface()
}

func (b *builder) goItems(l *typeconverter.List, list reflect.Value) []item[reflect.Value] {
	if !list.IsValid() {
		return nil
	}
	items := make([]item[reflect.Value], list.Len())
	for i := range items {
		v := list.Index(i)
		if items[i].value = v; len(l.Keys) == 0 {
			items[i].element = b.valueOf(scalarOf(v))
		} else {
			items[i].element = b.keyOf(l, func(f *typeconverter.Field) any { return scalarOf(fieldOf(reflect.Indirect(v), f)) })
		}
	}
	sortItems(b, items)
	return items
}

func (b *builder) goEntries(m reflect.Value) []item[reflect.Value] {
	if m.Kind() != reflect.Map || m.Len() == 0 { // also a struct without fields
		return nil
	}
	items := make([]item[reflect.Value], 0, m.Len())
	for it := m.MapRange(); it.Next(); {
		items = append(items, item[reflect.Value]{element{it.Key().String(), byField}, it.Value()})
	}
	sortItems(b, items)
	return items
}

// scalarOf returns a Go value as unstructured content has it, or nil if it is no scalar.
func scalarOf(v reflect.Value) any {
	if !v.IsValid() {
		return absent
	}
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.String:
		return v.String()
	case v.Kind() == reflect.Bool:
		return v.Bool()
	case v.CanInt():
		return v.Int()
	}
	return nil
}

// equalStrings reports whether two values are equal maps of strings, like most labels.
func equalStrings(x, y reflect.Value) bool {
	return x.IsValid() && y.IsValid() && x.Type() == reflect.TypeFor[map[string]string]() &&
		maps.Equal(x.Interface().(map[string]string), y.Interface().(map[string]string))
}

// equalGo reports whether two values have the same JSON. The zero Value stands for null.
func equalGo(x, y reflect.Value) bool {
	var p, q any
	if x.IsValid() && y.IsValid() && x.Kind() <= reflect.Float64 || x.Kind() == reflect.String {
		return x.Equal(y)
	}
	if x.IsValid() {
		p = pointerTo(x)
	}
	if y.IsValid() {
		q = pointerTo(y)
	}
	if reflect.DeepEqual(p, q) {
		return true
	}
	// Quantities, times and empty lists have several forms in memory.
	first, err := json.Marshal(p)
	second, other := json.Marshal(q)
	return err == nil && other == nil && bytes.Equal(first, second)
}

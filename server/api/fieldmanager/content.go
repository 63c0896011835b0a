package fieldmanager

import (
	"encoding/base64"
	"reflect"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/structured-merge-diff/v6/value"

	"skiff/server/api/typeconverter"
)

// contentOf returns an object's content with its kind and without managed fields. It must not be
// modified.
func (v Version) contentOf(obj runtime.Object) (map[string]any, error) {
	obj = WithoutEntries(obj)
	obj.GetObjectKind().SetGroupVersionKind(v.Kind)
	if u, ok := obj.(runtime.Unstructured); ok {
		return u.UnstructuredContent(), nil
	}
	t, err := v.Types.Type()
	if err != nil {
		return nil, err
	}
	return structContent(t.Map, reflect.ValueOf(obj).Elem())
}

// goContent is like apimachinery's ToUnstructured, which looks up the tag of each field that it meets.
func goContent(t *typeconverter.Type, v reflect.Value) (content any, err error) {
	switch v = reflect.Indirect(v); {
	case isNull(v):
		return nil, nil
	case t.Marshaler:
		if s := schemaIn(pointerTo(v)); s != nil {
			return goContent(typeconverter.OfStruct(reflect.TypeOf(s).Elem()), reflect.ValueOf(s))
		}
		return value.TypeReflectEntryOf(v.Type()).ToUnstructured(v)
	case v.Kind() == reflect.Struct:
		return structContent(t.Map, v)
	case v.Kind() == reflect.Map:
		entries := make(map[string]any, v.Len())
		for it := v.MapRange(); it.Next() && err == nil; {
			entries[it.Key().String()], err = goContent(t.Map.Elem, it.Value())
		}
		return entries, err
	case t.List != nil && v.Kind() == reflect.Slice:
		items := make([]any, v.Len())
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = goContent(t.List.Elem, v.Index(i))
		}
		return items, err
	case v.Kind() == reflect.Slice:
		return base64.StdEncoding.EncodeToString(v.Bytes()), nil
	case v.CanFloat():
		return v.Float(), nil
	case v.CanUint():
		return int64(v.Uint()), nil
	}
	return scalarOf(v), nil
}

// schemaIn returns the schema that is all of a value's JSON, if there is one. Most of a definition is below such values,
// whose JSON would be copied for each level of nesting.
func schemaIn(v any) *apiextensionsv1.JSONSchemaProps {
	switch v := v.(type) {
	case *apiextensionsv1.JSONSchemaPropsOrArray:
		if len(v.JSONSchemas) == 0 {
			return v.Schema
		}
	case *apiextensionsv1.JSONSchemaPropsOrBool:
		return v.Schema
	}
	return nil
}

func structContent(m *typeconverter.Map, v reflect.Value) (content map[string]any, err error) {
	content = map[string]any{}
	for i := 0; i < len(m.Fields) && err == nil; i++ {
		if f := fieldOf(v, &m.Fields[i]); f.IsValid() {
			content[m.Fields[i].Name], err = goContent(m.Fields[i].Type, f)
		}
	}
	return content, err
}

// objectOf returns a new object that shares nothing with content.
func (v Version) objectOf(content map[string]any) (runtime.Object, error) {
	obj := v.New()
	if u, ok := obj.(runtime.Unstructured); ok {
		u.SetUnstructuredContent(runtime.DeepCopyJSON(content))
		return obj, nil
	}
	return obj, runtime.DefaultUnstructuredConverter.FromUnstructured(content, obj)
}

// changedObject is like objectOf(after), where before is the content of live. Most applies change
// little, and a copy takes much less time than a conversion.
func (v Version) changedObject(t *typeconverter.Type, live runtime.Object, before, after map[string]any) (runtime.Object, error) {
	if _, ok := live.(runtime.Unstructured); ok {
		return v.objectOf(after)
	}
	obj := WithoutEntries(live).DeepCopyObject()
	obj.GetObjectKind().SetGroupVersionKind(v.Kind)
	if !setChanged(t, reflect.ValueOf(obj), before, after) {
		return v.objectOf(after) // for its error
	}
	return obj, nil
}

// setChanged changes the content of v from before to after, by converting the innermost structs
// that have a change. If it reports false, the caller has to replace v as a whole.
func setChanged(t *typeconverter.Type, v reflect.Value, before, after any) bool {
	if equal(before, after) {
		return true
	}
	if v = reflect.Indirect(v); t.Marshaler {
		return false
	}
	switch after := after.(type) {
	case []any:
		before, _ := before.([]any)
		ok := len(before) == len(after) && len(after) > 0
		for i := 0; ok && i < len(after); i++ {
			ok = setChanged(t.List.Elem, v.Index(i), before[i], after[i])
		}
		return ok
	case map[string]any:
		if v.Kind() != reflect.Struct {
			return false
		}
		if before, _ := before.(map[string]any); setChangedFields(t.Map, v, before, after) {
			return true
		}
		v.SetZero()
		return runtime.DefaultUnstructuredConverter.FromUnstructured(after, v.Addr().Interface()) == nil
	}
	return false
}

func setChangedFields(m *typeconverter.Map, v reflect.Value, before, after map[string]any) bool {
	for name, now := range after {
		was, existed := before[name]
		if !existed || !setChanged(m.Field(name).Type, v.FieldByIndex(m.Field(name).Index), was, now) {
			return false
		}
	}
	return len(before) == len(after)
}

package oracle

import (
	"math/rand/v2"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// mutator makes random changes to objects of the API's Go types. Nearly valid objects reach more
// code than completely random ones.
type mutator struct {
	*rand.Rand
	// enums has the constants of string types, by type.
	enums map[string][]string
	// seen has the strings in the object, to create valid references.
	seen []string
}

// mutant returns a changed copy of obj with the same name and namespace.
func (m *mutator) mutant(obj runtime.Object) runtime.Object {
	changed := m.changed(obj, func(v reflect.Value) reflect.Value { return v })
	if from, ok := obj.(metav1.Object); ok {
		to := changed.(metav1.Object)
		to.SetName(from.GetName())
		to.SetNamespace(from.GetNamespace())
	}
	return changed
}

// status returns a copy of obj with a changed status.
func (m *mutator) status(obj runtime.Object) runtime.Object {
	return m.changed(obj, func(v reflect.Value) reflect.Value { return v.FieldByName("Status") })
}

// changed returns a copy of obj with one to three changes in the value that part returns.
func (m *mutator) changed(obj runtime.Object, part func(reflect.Value) reflect.Value) runtime.Object {
	obj = obj.DeepCopyObject()
	v := reflect.ValueOf(obj).Elem()
	m.seen = nil
	m.collect(v)
	slices.Sort(m.seen) // the order of maps is random, but a seed must always create the same object
	for range 1 + m.IntN(3)*m.IntN(2) {
		m.mutate(part(v))
	}
	return obj
}

func (m *mutator) chance(p float64) bool { return m.Float64() < p }

func pick[T any](m *mutator, list []T) T { return list[m.IntN(len(list))] }

// collect records the strings in v.
func (m *mutator) collect(v reflect.Value) {
	if isValue(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.String:
		if v.Len() > 0 {
			m.seen = append(m.seen, v.String())
		}
	case reflect.Pointer:
		if !v.IsNil() {
			m.collect(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			m.collect(v.Index(i))
		}
	case reflect.Map:
		for k, x := range v.Seq2() {
			m.collect(k)
			m.collect(x)
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			m.collect(field)
		}
	}
}

// mutate makes one change in v, which must be settable.
func (m *mutator) mutate(v reflect.Value) {
	if isValue(v.Type()) {
		m.fill(v, 0)
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		m.mutatePointer(v)
	case reflect.Slice:
		m.mutateSlice(v)
	case reflect.Map:
		m.mutateMap(v)
	case reflect.Struct:
		m.mutateStruct(v)
	default:
		if m.chance(0.15) {
			v.SetZero()
		} else {
			m.fill(v, 0)
		}
	}
}

func (m *mutator) mutatePointer(v reflect.Value) {
	switch {
	case v.IsNil() || m.chance(0.07):
		m.fill(v, m.depth())
	case m.chance(0.07):
		v.SetZero()
	default:
		m.mutate(v.Elem())
	}
}

// depth returns the depth of a new value.
func (m *mutator) depth() int { return 1 + m.IntN(3) }

// mutateStruct changes one of the fields, preferably one that is set, because that is more likely
// to be invalid.
func (m *mutator) mutateStruct(v reflect.Value) {
	if m.chance(0.03) && v.Type() != reflect.TypeFor[metav1.ObjectMeta]() {
		v.SetZero()
		return
	}
	for range 20 {
		i := m.IntN(max(v.NumField(), 1))
		if i >= v.NumField() || !open(v.Type().Field(i)) {
			continue
		}
		if v.Field(i).IsZero() && m.chance(0.4) || m.chance(reluctance(v.Type().Field(i))) {
			continue
		}
		m.mutate(v.Field(i))
		return
	}
}

// reluctance returns the probability for skipping a field that every kind has.
func reluctance(f reflect.StructField) float64 {
	switch f.Name {
	case "ObjectMeta":
		return 0.8
	case "Status":
		return 0.9
	}
	return 0
}

func (m *mutator) mutateSlice(v reflect.Value) {
	n := v.Len()
	switch {
	case n == 0 || m.chance(0.15):
		x := reflect.New(v.Type().Elem()).Elem()
		if n > 0 && m.chance(0.5) { // an almost identical element
			x.Set(clone(v.Index(m.IntN(n))))
			m.mutate(x)
		} else {
			m.fill(x, m.depth())
		}
		v.Set(reflect.Append(v, x))
	case m.chance(0.1):
		i := m.IntN(n)
		v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, n)))
	case m.chance(0.05):
		reflect.Swapper(v.Interface())(m.IntN(n), m.IntN(n))
	default:
		m.mutate(v.Index(m.IntN(n)))
	}
}

func (m *mutator) mutateMap(v reflect.Value) {
	keys := v.MapKeys()
	if len(keys) == 0 || m.chance(0.3) {
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		m.addEntry(v, m.depth())
		return
	}
	sortValues(keys)
	k := pick(m, keys)
	if m.chance(0.3) {
		v.SetMapIndex(k, reflect.Value{})
		return
	}
	x := clone(v.MapIndex(k))
	m.mutate(x)
	v.SetMapIndex(k, x)
}

// clone returns a settable deep copy.
func clone(v reflect.Value) reflect.Value {
	to := reflect.New(v.Type())
	from := reflect.New(v.Type())
	from.Elem().Set(v)
	if deep := from.MethodByName("DeepCopyInto"); deep.IsValid() {
		deep.Call([]reflect.Value{to})
	} else {
		to.Elem().Set(v)
	}
	return to.Elem()
}

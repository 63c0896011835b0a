package fieldmanager

import (
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/managedfields"

	"skiff/server/api/typeconverter"
)

// The library keeps sets in sorted slices, so a map or list with n owned elements takes n² steps.
// Work is counted in these steps; maxWork is a few seconds.
const (
	maxWork = 400_000_000
	// fieldWork is the work for each field that can be owned, valueWork that for any other value.
	fieldWork = 2000
	valueWork = 200
	// maxComparisons bounds the product of the numbers of managers and changed fields.
	maxComparisons = 5_000_000
	// maxPaths bounds the total length of the paths of an object's fields. Errors and conflicts repeat the
	// whole path for each field.
	maxPaths = 8 << 20
)

func errTooMuchWork() error {
	return apierrors.NewRequestEntityTooLargeError("the object has too many fields or managers to compute its managed fields")
}

// checkWork returns an error if the library would take too long for a write.
func (m Manager) checkWork(live, obj runtime.Object, migrating bool) error {
	t, err := m.Types.Type()
	if err != nil {
		return err
	}
	var w work
	entries := 0
	for _, o := range []runtime.Object{live, obj} {
		content, err := m.contentOf(o)
		if err != nil {
			return err
		}
		w.values, w.paths = 0, 0
		if w.addValue(t, content, true, 0); w.paths > maxPaths {
			return errTooMuchWork()
		}
		if migrating {
			w.addJSON([]byte(lastApplied(content)))
		}
		managers := o.(metav1.Object).GetManagedFields()
		entries += w.addEntries(managers)
		for _, e := range managers {
			if e.APIVersion != m.Kind.GroupVersion().String() { // the library converts the object for each of these
				w.steps += w.values * valueWork
			}
		}
	}
	if w.steps > maxWork || int64(entries)*w.fields > maxComparisons {
		return errTooMuchWork()
	}
	return nil
}

// Validate returns an error if managed fields cannot be decoded, or only with too much work.
func Validate(entries []metav1.ManagedFieldsEntry) error {
	var w work
	if w.addEntries(entries); w.steps > maxWork {
		return errTooMuchWork()
	}
	return managedfields.ValidateManagedFields(entries)
}

type work struct {
	steps, fields int64
	// values counts the values of the current object, paths the bytes of the paths that can be reported.
	values, paths int64
}

// addValue adds an unstructured value whose path has a length. owned is false inside of atomic values.
func (w *work) addValue(t *typeconverter.Type, v any, owned bool, path int64) {
	w.values++
	if w.steps += valueWork; owned {
		w.steps += fieldWork
		w.fields++
		w.paths += path
	}
	if !allows(t, v) {
		w.steps += fieldWork // for the error
		w.paths += path
		return
	}
	switch v := v.(type) {
	case map[string]any:
		if owned = owned && !t.Map.Atomic; owned {
			w.steps += int64(len(v)) * int64(len(v))
		}
		for key, child := range v {
			w.addValue(t.Map.Of(key), child, owned, path+int64(len(key)))
		}
	case []any:
		if !t.List.Atomic {
			w.steps += int64(len(v)) * int64(len(v))
		}
		for _, child := range v {
			w.addValue(t.List.Elem, child, owned && !t.List.Atomic, path+keyLength(t.List, child))
		}
	}
}

// keyLength returns the length of the text that identifies an element of a list in a path.
func keyLength(l *typeconverter.List, element any) (n int64) {
	fields, _ := element.(map[string]any)
	for _, key := range l.Keys {
		n += int64(len(key) + len(fmt.Sprint(fields[key])))
	}
	return n
}

func (w *work) addEntries(entries []metav1.ManagedFieldsEntry) int {
	for _, e := range entries {
		w.steps += 10 * fieldWork
		w.addJSON(e.FieldsV1.GetRawBytes())
	}
	return len(entries)
}

// addJSON adds a document in which every element can be owned. It need not be valid.
func (w *work) addJSON(js []byte) {
	widths, text := []int64{0}, false
	for i := 0; i < len(js) && w.steps <= maxWork; i++ {
		last := len(widths) - 1
		switch c := js[i]; {
		case text && c == '\\':
			i++
		case c == '"':
			text = !text
		case text:
		case c == ',':
			widths[last]++
			w.steps += fieldWork/2 + 2*widths[last]
		case c == '{' || c == '[':
			widths = append(widths, 0)
			if w.steps += valueWork + 10*int64(last); last > maxDepth {
				w.steps += maxWork
			}
		case (c == '}' || c == ']') && last > 0:
			widths = widths[:last]
		}
	}
}

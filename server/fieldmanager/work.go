package fieldmanager

import (
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/managedfields"

	"skiff/server/typeconverter"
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
		if w.addValue(t, content, true); migrating {
			w.addJSON([]byte(lastApplied(content)))
		}
		entries += w.addEntries(o.(metav1.Object).GetManagedFields())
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

type work struct{ steps, fields int64 }

// addValue adds an unstructured value. owned is false inside of atomic values.
func (w *work) addValue(t *typeconverter.Type, v any, owned bool) {
	if w.steps += valueWork; owned {
		w.steps += fieldWork
		w.fields++
	}
	if !allows(t, v) {
		w.steps += fieldWork // for the error
		return
	}
	switch v := v.(type) {
	case map[string]any:
		if owned = owned && !t.Map.Atomic; owned {
			w.steps += int64(len(v)) * int64(len(v))
		}
		for key, child := range v {
			w.addValue(t.Map.Of(key), child, owned)
		}
	case []any:
		if !t.List.Atomic {
			w.steps += int64(len(v)) * int64(len(v))
		}
		for _, child := range v {
			w.addValue(t.List.Elem, child, owned && !t.List.Atomic)
		}
	}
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

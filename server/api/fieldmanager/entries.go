package fieldmanager

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const fieldsType = "FieldsV1"

// Entries are the managed fields of an object in the form that the object has them. The accessors
// of unstructured objects convert them, which takes longer than all the rest of a write.
type Entries struct {
	typed   []metav1.ManagedFieldsEntry
	content any
}

// EntriesOf returns an object's managed fields. They must not be modified.
func EntriesOf(obj runtime.Object) Entries {
	if u, ok := obj.(runtime.Unstructured); ok {
		return Entries{content: metadataOf(u)["managedFields"]}
	}
	return Entries{typed: obj.(metav1.Object).GetManagedFields()}
}

func metadataOf(u runtime.Unstructured) map[string]any {
	metadata, _ := u.UnstructuredContent()["metadata"].(map[string]any)
	return metadata
}

// SetIn replaces the managed fields of an object, which is unstructured if their source was.
func (e Entries) SetIn(obj runtime.Object) {
	u, ok := obj.(runtime.Unstructured)
	switch {
	case !ok:
		obj.(metav1.Object).SetManagedFields(e.typed)
	case e.content == nil:
		delete(metadataOf(u), "managedFields")
	case metadataOf(u) == nil:
		u.UnstructuredContent()["metadata"] = map[string]any{"managedFields": e.content}
	default:
		metadataOf(u)["managedFields"] = e.content
	}
}

func (e Entries) isNil() bool { return e.typed == nil && e.content == nil }

// Equal reports whether the entries are the same, byte for byte.
func (e Entries) Equal(other Entries) bool {
	return equal(e.content, other.content) && (e.typed == nil) == (other.typed == nil) &&
		slices.EqualFunc(e.typed, other.typed, func(x, y metav1.ManagedFieldsEntry) bool {
			return sameHead(x, y) && bytes.Equal(x.FieldsV1.GetRawBytes(), y.FieldsV1.GetRawBytes())
		})
}

// HaveTimes reports whether all entries have a time. That of an applier that never changed anything has none.
func (e Entries) HaveTimes() bool {
	content, _ := e.content.([]any)
	return !slices.ContainsFunc(e.typed, func(x metav1.ManagedFieldsEntry) bool { return x.Time == nil }) &&
		!slices.ContainsFunc(content, func(x any) bool {
			fields, _ := x.(map[string]any)
			return fields["time"] == nil
		})
}

// EqualExceptTimes is like Equal, but ignores the times and the order that follows from them.
func (e Entries) EqualExceptTimes(other Entries) bool {
	var b builder
	xs, ys := b.decode(e, ""), b.decode(other, "")
	slices.SortFunc(xs, compareManagers)
	slices.SortFunc(ys, compareManagers)
	return slices.EqualFunc(xs, ys, func(x, y entry) bool {
		return compareManagers(x, y) == 0 && equal(x.content, y.content) && bytes.Equal(x.FieldsV1.GetRawBytes(), y.FieldsV1.GetRawBytes())
	})
}

func compareManagers(x, y entry) int {
	return cmp.Or(cmp.Compare(x.Operation, y.Operation), cmp.Compare(x.Manager, y.Manager),
		cmp.Compare(x.APIVersion, y.APIVersion), cmp.Compare(x.Subresource, y.Subresource))
}

// sameHead reports whether two entries are equal except for their fields.
func sameHead(x, y metav1.ManagedFieldsEntry) bool {
	same := x.Time.Equal(y.Time)
	x.Time, y.Time, x.FieldsV1, y.FieldsV1 = nil, nil, nil, nil
	return same && x == y
}

// entry is a decoded entry of managed fields.
type entry struct {
	metav1.ManagedFieldsEntry
	// content is FieldsV1 in an unstructured object. Like FieldsV1, it is nil once fields has
	// changed.
	content map[string]any
	fields  set
}

func (e *entry) setFields(s set) {
	if !slices.Equal(e.fields, s) {
		e.fields, e.FieldsV1, e.content = s, nil, nil
	}
}

// decode returns the entries without parsing their fields. All must be of apiVersion.
func (b *builder) decode(in Entries, apiVersion string) []entry {
	list, _ := in.content.([]any)
	entries := make([]entry, 0, len(in.typed)+len(list)+1)
	for _, e := range in.typed {
		entries = append(entries, entry{ManagedFieldsEntry: e})
	}
	for _, v := range list {
		content, _ := v.(map[string]any)
		text := func(key string) string { s, _ := content[key].(string); return s }
		e := entry{
			Manager: text("manager"), Operation: metav1.ManagedFieldsOperationType(text("operation")),
			APIVersion: text("apiVersion"), FieldsType: text("fieldsType"), Subresource: text("subresource")}
		e.content, _ = content["fieldsV1"].(map[string]any)
		if t, err := time.Parse(time.RFC3339, text("time")); err == nil {
			e.Time = &metav1.Time{Time: t}
		}
		entries = append(entries, e)
	}
	for _, e := range entries {
		known := e.Operation == metav1.ManagedFieldsOperationApply || e.Operation == metav1.ManagedFieldsOperationUpdate
		b.unusual = b.unusual || !known || e.FieldsType != fieldsType || e.APIVersion != apiVersion
	}
	return entries
}

func (b *builder) parseFields(entries []entry) {
	for i := range entries {
		if e := &entries[i]; e.FieldsV1 != nil {
			e.fields = b.parse(e.FieldsV1.GetRawBytes())
		} else {
			e.fields = b.fromContent(e.content)
		}
	}
}

// encode returns the entries that have fields, in upstream's order, for objects like obj.
func encode(entries []entry, obj runtime.Object) Entries {
	entries = slices.DeleteFunc(entries, func(e entry) bool { return len(e.fields) == 0 })
	if len(entries) == 0 {
		return Entries{}
	}
	slices.SortFunc(entries, func(x, y entry) int {
		return cmp.Or(cmp.Compare(x.Operation, y.Operation), cmp.Compare(seconds(x.Time), seconds(y.Time)), compareManagers(x, y))
	})
	if _, ok := obj.(runtime.Unstructured); ok {
		list := make([]any, len(entries))
		for i := range entries {
			list[i] = entries[i].unstructured()
		}
		return Entries{content: list}
	}
	typed := make([]metav1.ManagedFieldsEntry, len(entries))
	for i, e := range entries {
		if typed[i] = e.ManagedFieldsEntry; e.FieldsV1 == nil {
			typed[i].FieldsV1 = &metav1.FieldsV1{Raw: appendFields(make([]byte, 0, 24*len(e.fields)), e.fields, unmarked)}
		}
	}
	return Entries{typed: typed}
}

func seconds(t *metav1.Time) int64 {
	if t == nil {
		return 0
	}
	return t.Unix()
}

func (e *entry) unstructured() map[string]any {
	if e.content == nil {
		e.content = contentOf(e.fields, unmarked)
	}
	out := map[string]any{"operation": string(e.Operation), "apiVersion": e.APIVersion, "fieldsType": fieldsType, "fieldsV1": e.content}
	if e.Manager != "" {
		out["manager"] = e.Manager
	}
	if e.Subresource != "" {
		out["subresource"] = e.Subresource
	}
	if e.Time != nil {
		out["time"] = e.Time.UTC().Format(time.RFC3339)
	}
	return out
}

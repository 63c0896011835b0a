// Package fieldmanager records in metadata.managedFields who has set which fields of an object, and
// merges the configurations of server-side apply (KEP-555).
//
// apimachinery's field manager defines the results, but it takes several times as long as the rest
// of a write. So this package computes the common cases itself: an update, and an apply that has no
// conflicts and removes nothing, of an object whose managers all use one API version. It passes
// everything else to the library, including every error. Tests compare both on random writes
// (docs/internals/adr/0029-managed-fields.md).
package fieldmanager

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/api/typeconverter"
)

// maxUpdaters is the number of entries from updates above which the library merges the oldest.
const maxUpdaters = 10

// Manager manages the fields for writes of one version of a resource or subresource. All objects
// that it takes and returns have this version; their kind need not be set.
type Manager struct {
	Version
	Subresource string
	Filter      Filter
	// Others may be nil if the kind has only one version.
	Others Versions
}

// Version is one version of a kind.
type Version struct {
	Kind  schema.GroupVersionKind
	New   func() runtime.Object
	Types *typeconverter.Converter
}

// Versions are all versions in which the same objects are served.
type Versions interface {
	// Version returns false if the version is not served.
	Version(schema.GroupVersion) (Version, bool)
	// Filters reports whether the filter of a write to a subresource, or to "", also protects the
	// fields of managers that use another version.
	Filters(other schema.GroupVersion, subresource string) bool
	// ConvertVersion converts an object whose kind is set, without modifying it.
	ConvertVersion(obj runtime.Object, to schema.GroupVersionKind) (runtime.Object, error)
}

// Update makes manager the owner of the fields in which obj differs from live, which is nil on
// create. It only modifies obj's managed fields. An update never fails because of these: if they
// cannot be computed, obj gets those of live, and the error says why.
func (m Manager) Update(live, obj runtime.Object, manager string) error {
	if live == nil {
		live = m.empty()
	}
	if m.update(live, obj, manager) {
		return nil
	}
	err := m.updateByLibrary(live, obj, manager)
	if err != nil {
		EntriesOf(live).SetIn(obj)
	}
	return err
}

// Apply returns the result of applying config to live, which is nil if the object does not exist.
// It modifies neither. Its errors are API statuses.
func (m Manager) Apply(live runtime.Object, config *unstructured.Unstructured, manager string, force bool) (runtime.Object, error) {
	if live == nil {
		live = m.empty()
	}
	if obj := m.apply(live, config, manager, force); obj != nil {
		return obj, nil
	}
	return m.applyByLibrary(live, config, manager, force)
}

func (v Version) empty() runtime.Object {
	obj := v.New()
	obj.GetObjectKind().SetGroupVersionKind(v.Kind)
	return obj
}

var builders = sync.Pool{New: func() any { return new(builder) }}

func (b *builder) release() {
	if cap(b.nodes) <= 4096 {
		*b = builder{nodes: b.nodes[:0]}
		builders.Put(b)
	}
}

// update reports false, and leaves obj unchanged, if the write needs the library.
func (m Manager) update(live, obj runtime.Object, manager string) bool {
	b := builders.Get().(*builder)
	defer b.release()
	apiVersion, before := m.Kind.GroupVersion().String(), EntriesOf(live)
	entries := b.decode(before, apiVersion)
	t, err := m.Types.Type()
	if sent := EntriesOf(obj); err != nil || b.unusual || m.Subresource == "" && !sent.isNil() && !sent.Equal(before) && !b.reordered(sent, entries, apiVersion) {
		return false
	}
	var changes set
	if len(entries) > 0 || isNew(live) { // without entries, tracking starts with the first apply
		changes = b.changes(m.Filter.root(), t, live, obj)
	}
	if len(changes) == 0 && !b.unusual {
		before.SetIn(obj)
		return true
	}
	entries, own := m.entryOf(entries, manager, metav1.ManagedFieldsOperationUpdate, apiVersion)
	b.transfer(t, entries, own, changes, true)
	own.setFields(b.combine(own.fields, changes, updatedBy))
	if slices.ContainsFunc(changes, func(n node) bool { return n.mark == member }) {
		own.Time = now()
	}
	if b.unusual || countUpdaters(entries) > maxUpdaters {
		return false
	}
	encode(entries, obj).SetIn(obj)
	return true
}

func isNew(obj runtime.Object) bool { return obj.(metav1.Object).GetUID() == "" }

func now() *metav1.Time { return &metav1.Time{Time: time.Now().UTC().Truncate(time.Second)} }

func countUpdaters(entries []entry) (n int) {
	for _, e := range entries {
		if e.Operation == metav1.ManagedFieldsOperationUpdate {
			n++
		}
	}
	return n
}

// reordered reports whether a client has sent the live entries with their keys in another order.
func (b *builder) reordered(sent Entries, live []entry, apiVersion string) bool {
	entries := b.decode(sent, apiVersion)
	if len(entries) != len(live) || len(live) == 0 {
		return false
	}
	b.parseFields(entries)
	b.parseFields(live)
	return !b.unusual && slices.EqualFunc(entries, live, func(x, y entry) bool {
		return sameHead(x.ManagedFieldsEntry, y.ManagedFieldsEntry) && slices.Equal(x.fields, y.fields)
	})
}

// changes returns the fields that a write adds, modifies or removes.
func (b *builder) changes(root scope, t *typeconverter.Type, live, obj runtime.Object) set {
	return b.build(func() {
		if u, ok := obj.(runtime.Unstructured); ok {
			b.diff(root, t, live.(runtime.Unstructured).UnstructuredContent(), u.UnstructuredContent())
		} else {
			b.diffGo(root, t, reflect.ValueOf(live), reflect.ValueOf(obj))
		}
	})
}

// entryOf returns the entry of a write. It adds an empty one if there is none.
func (m Manager) entryOf(entries []entry, manager string, op metav1.ManagedFieldsOperationType, apiVersion string) ([]entry, *entry) {
	manager = cmp.Or(manager, "unknown")
	for i, e := range entries {
		if e.Manager == manager && e.Operation == op && e.Subresource == m.Subresource {
			return entries, &entries[i]
		}
	}
	entries = append(entries, entry{
		Manager: manager, Operation: op, APIVersion: apiVersion, FieldsType: fieldsType, Subresource: m.Subresource})
	return entries, &entries[len(entries)-1]
}

// transfer parses all entries, and takes the changed fields from those other than own.
func (b *builder) transfer(t *typeconverter.Type, entries []entry, own *entry, changes set, force bool) {
	if b.unusual = b.unusual || int64(len(entries))*int64(len(changes)) > maxComparisons; b.unusual {
		return
	}
	b.parseFields(entries)
	for i := range entries {
		e := &entries[i]
		if !fits(t, e.fields) || e != own && !force && len(b.combine(e.fields, changes, conflicting)) > 0 {
			b.unusual = true
		}
		if e != own {
			e.setFields(b.combine(e.fields, changes, without))
		}
	}
}

// apply returns nil if the write needs the library.
func (m Manager) apply(live runtime.Object, config *unstructured.Unstructured, manager string, force bool) runtime.Object {
	b := builders.Get().(*builder)
	defer b.release()
	apiVersion := m.Kind.GroupVersion().String()
	entries := b.decode(EntriesOf(live), apiVersion)
	t, err := m.Types.Type()
	if err != nil || b.unusual || len(entries) == 0 && !isNew(live) || config.GroupVersionKind() != m.Kind || get(metadataOf(config), "managedFields") != absent {
		return nil
	}
	before, err := m.contentOf(live)
	applied := b.build(func() { b.appendOwned(m.Filter.root(), t, config.Object) })
	if err != nil || b.unusual {
		return nil
	}
	after, _ := b.merge(t, before, config.Object).(map[string]any)
	if b.unusual || manager == "kubectl" && lastApplied(after) != "" { // the library keeps that annotation up to date
		return nil
	}
	entries, own := m.entryOf(entries, manager, metav1.ManagedFieldsOperationApply, apiVersion)
	b.transfer(t, entries, own, b.build(func() { b.diff(m.Filter.root(), t, before, after) }), force)
	// With Filter.Only, nobody may own the keys of list items, and then the library removes these.
	if b.unusual || len(b.combine(own.fields, applied, without)) > 0 || m.Filter.Only != nil {
		return nil
	}
	if own.setFields(applied); equal(before, after) {
		before = after // frees its atomic values, such as the schemas of a definition, before live is copied
	} else {
		own.Time = now()
	}
	obj, err := m.changedObject(t, live, before, after)
	if err != nil {
		return nil
	}
	encode(entries, obj).SetIn(obj)
	return obj
}

func lastApplied(content map[string]any) string {
	text, _, _ := unstructured.NestedString(content, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
	return text
}

// WithoutEntries returns a shallow copy of an object that has no managed fields. Only the copy's
// kind may be modified.
func WithoutEntries(obj runtime.Object) runtime.Object {
	var out runtime.Object
	if u, ok := obj.(runtime.Unstructured); ok {
		content := maps.Clone(u.UnstructuredContent())
		if metadata := metadataOf(u); metadata != nil {
			content["metadata"] = maps.Clone(metadata)
		}
		out = &unstructured.Unstructured{Object: content}
	} else {
		v := reflect.New(reflect.TypeOf(obj).Elem())
		v.Elem().Set(reflect.ValueOf(obj).Elem())
		out = v.Interface().(runtime.Object)
	}
	Entries{}.SetIn(out)
	return out
}

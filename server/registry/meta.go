package registry

import (
	"context"
	"reflect"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/api/validation/path"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/storage/names"
	"k8s.io/apiserver/pkg/warning"

	"skiff/server/registry/check"
)

var metadataPath = field.NewPath("metadata")

// timestamp returns the current time in the API's resolution of one second.
func (r *Registry) timestamp() metav1.Time {
	return metav1.NewTime(r.now().UTC().Truncate(time.Second))
}

// wipeSystemFields clears the metadata that clients may not set on a new object.
func wipeSystemFields(obj metav1.Object) {
	obj.SetCreationTimestamp(metav1.Time{})
	obj.SetUID("")
	obj.SetDeletionTimestamp(nil)
	obj.SetDeletionGracePeriodSeconds(nil)
	obj.SetSelfLink("")
}

func (s *Store) fillSystemFields(obj Object) {
	obj.SetCreationTimestamp(s.reg.timestamp())
	obj.SetUID(types.UID(uuid.NewUUID()))
	obj.SetGeneration(0)
	if s.res.Strategy.Generation {
		obj.SetGeneration(1)
	}
	if obj.GetName() == "" && obj.GetGenerateName() != "" {
		obj.SetName(names.SimpleNameGenerator.GenerateName(obj.GetGenerateName()))
	}
}

// MatchNamespace sets the object's namespace to the request's, or returns an error if they
// differ.
func MatchNamespace(request string, obj metav1.Object) error {
	switch own := obj.GetNamespace(); {
	case own == request:
	case own == "" || request == "":
		obj.SetNamespace(request)
	default:
		return apierrors.NewBadRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	return nil
}

func pathSegment(name string, prefix bool) []string {
	if prefix {
		return path.IsValidPathSegmentPrefix(name)
	}
	return path.IsValidPathSegmentName(name)
}

// validateMetadata checks a new object's metadata by the rules of its kind.
func (s *Store) validateMetadata(obj Object) field.ErrorList {
	if s.res.Strategy.PlainMetadata {
		return nil
	}
	validName := s.res.Strategy.ValidateName
	if validName == nil {
		validName = apivalidation.NameIsDNSSubdomain
	}
	errs := apivalidation.ValidateObjectMetaAccessor(obj, s.res.Namespaced, validName, metadataPath)
	return append(errs, s.validateFinalizers(obj)...)
}

func (s *Store) validateFinalizers(obj Object) field.ErrorList {
	if s.res.Strategy.PlainMetadata || s.res.Strategy.FreeFinalizers {
		return nil
	}
	var errs field.ErrorList
	for i, name := range obj.GetFinalizers() {
		errs = append(errs, check.StandardFinalizer(name, metadataPath.Child("finalizers").Index(i))...)
	}
	return errs
}

// validatePlain checks the metadata rules that are common to all kinds.
func (s *Store) validatePlain(obj Object) field.ErrorList {
	return apivalidation.ValidateObjectMetaAccessor(obj, s.res.Namespaced, pathSegment, metadataPath)
}

func (s *Store) validateCreate(ctx context.Context, obj Object) error {
	errs := s.validateMetadata(obj)
	if f := s.res.Strategy.Validate; f != nil {
		errs = append(errs, f(ctx, obj)...)
	}
	// The kind's own errors are more specific, so report the generic ones only if there are
	// none.
	if len(errs) == 0 && (s.res.Strategy.PlainMetadata || s.res.Strategy.ValidateName != nil) {
		errs = s.validatePlain(obj)
	}
	return s.invalid(obj.GetName(), errs)
}

func (s *Store) validateUpdate(ctx context.Context, rules *Strategy, obj, old Object) error {
	errs := append(s.validatePlain(obj), s.validateFinalizers(obj)...)
	if len(errs) > 0 || !isOrdinaryUpdate(obj, old) {
		errs = append(errs, apivalidation.ValidateObjectMetaAccessorUpdate(obj, old, metadataPath)...)
	}
	if f := rules.ValidateUpdate; f != nil {
		errs = append(errs, f(ctx, obj, old)...)
	}
	return s.invalid(obj.GetName(), errs)
}

// isOrdinaryUpdate reports whether ValidateObjectMetaAccessorUpdate can find nothing that validatePlain
// does not. That function compares by reflection, and checks labels and managed fields once more.
func isOrdinaryUpdate(obj, old Object) bool {
	return obj.GetName() == old.GetName() && obj.GetNamespace() == old.GetNamespace() && obj.GetUID() == old.GetUID() &&
		obj.GetResourceVersion() != "" && obj.GetGeneration() >= old.GetGeneration() &&
		obj.GetCreationTimestamp().Time.Equal(old.GetCreationTimestamp().Time) &&
		obj.GetDeletionTimestamp() == nil && old.GetDeletionTimestamp() == nil &&
		obj.GetDeletionGracePeriodSeconds() == nil && old.GetDeletionGracePeriodSeconds() == nil
}

func (s *Store) invalid(name string, errs field.ErrorList) error {
	if len(errs) == 0 {
		return nil
	}
	gk := s.res.GroupKind()
	if s.res.StoredAs != nil {
		gk.Group = s.res.StoredAs.Group
	}
	return NewInvalid(gk, name, errs)
}

func warn(ctx context.Context, rules *Strategy, obj, old Object) {
	if rules.Warnings == nil {
		return
	}
	for _, text := range rules.Warnings(ctx, obj, old) {
		warning.AddWarning(ctx, "", text)
	}
}

// keepMetadata restores the metadata that an update cannot change.
func keepMetadata(obj, old Object) {
	if obj.GetUID() == "" {
		obj.SetUID(old.GetUID())
	}
	obj.SetCreationTimestamp(old.GetCreationTimestamp())
	if t := old.GetDeletionTimestamp(); !t.IsZero() {
		obj.SetDeletionTimestamp(t)
	}
	if g := old.GetDeletionGracePeriodSeconds(); g != nil && obj.GetDeletionGracePeriodSeconds() == nil {
		obj.SetDeletionGracePeriodSeconds(g)
	}
	obj.SetSelfLink("")
}

// specFields returns the indexes of an object's fields other than type, metadata and status.
func specFields(obj Object) []int {
	t := reflect.TypeOf(obj).Elem()
	if t.Kind() != reflect.Struct {
		return nil
	}
	var indexes []int
	for i := range t.NumField() {
		switch t.Field(i).Name {
		case "TypeMeta", "ObjectMeta", "Status":
		default:
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (s *Store) specChanged(obj, old Object) bool {
	if u, ok := obj.(runtime.Unstructured); ok {
		return unstructuredChanged(u.UnstructuredContent(), old.(runtime.Unstructured).UnstructuredContent())
	}
	a, b := reflect.ValueOf(obj).Elem(), reflect.ValueOf(old).Elem()
	for _, i := range s.specFields {
		if !equality.Semantic.DeepEqual(a.Field(i).Interface(), b.Field(i).Interface()) {
			return true
		}
	}
	return false
}

// unstructuredChanged also counts the status: if it is a subresource, updates do not change it.
func unstructuredChanged(a, b map[string]any) bool {
	counted := func(k string) bool { return k != "metadata" && k != "kind" && k != "apiVersion" }
	for k, v := range a {
		if before, ok := b[k]; counted(k) && (!ok || !equality.Semantic.DeepEqual(v, before)) {
			return true
		}
	}
	for k := range b {
		if _, ok := a[k]; !ok && counted(k) {
			return true
		}
	}
	return false
}

const (
	duplicateOwners = ".metadata.ownerReferences contains duplicate entries; API server dedups owner references in 1.20+, " +
		"and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: "
	duplicateOwnersAfterAdmission = ".metadata.ownerReferences contains duplicate entries after mutating admission happens; API server dedups owner references in 1.20+, " +
		"and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: "
)

// owner is a comparable owner reference.
type owner struct {
	metav1.OwnerReference
	controller, blocks string
}

func ownerOf(ref metav1.OwnerReference) owner {
	text := func(b *bool) string {
		if b == nil {
			return ""
		}
		return strconv.FormatBool(*b)
	}
	o := owner{ref, text(ref.Controller), text(ref.BlockOwnerDeletion)}
	o.Controller, o.BlockOwnerDeletion = nil, nil
	return o
}

// dedupOwners removes duplicate owner references and adds a warning.
func dedupOwners(ctx context.Context, obj Object, text string) {
	refs := obj.GetOwnerReferences()
	if len(refs) < 2 {
		return
	}
	kept := make([]metav1.OwnerReference, 0, len(refs))
	seen := make(map[owner]bool, len(refs))
	var duplicates []string
	for _, ref := range refs {
		o := ownerOf(ref)
		if seen[o] {
			duplicates = append(duplicates, string(ref.UID))
			continue
		}
		seen[o] = true
		kept = append(kept, ref)
	}
	if len(duplicates) > 0 {
		obj.SetOwnerReferences(kept)
		warning.AddWarning(ctx, "", text+strings.Join(duplicates, ", "))
	}
}

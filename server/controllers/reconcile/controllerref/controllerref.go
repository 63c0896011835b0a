// Package controllerref maintains the controller references of objects that a controller selects by
// labels. It adopts matching orphans and releases objects that no longer match, as the API
// conventions require.
package controllerref

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Manager adopts and releases objects for one owner.
type Manager struct {
	Owner    metav1.Object
	Kind     schema.GroupVersionKind
	Selector labels.Selector
	// GetLive reads the owner from the API. It is called once, before the first adoption, because
	// the cached owner may have been deleted in the meantime.
	GetLive func(ctx context.Context) (metav1.Object, error)
	// Patch sends a strategic merge patch for the named object.
	Patch func(ctx context.Context, name string, patch []byte) error
	// Finalizers are added on adoption and removed on release.
	Finalizers []string

	canAdoptChecked bool
	canAdoptErr     error
}

// Claim adopts and releases objects as necessary and returns those that the owner controls. If
// match is nil, only the selector decides.
func Claim[T metav1.Object](ctx context.Context, m *Manager, objs []T, match func(T) bool) ([]T, error) {
	var claimed []T
	var errs []error
	for _, obj := range objs {
		matches := m.Selector.Matches(labels.Set(obj.GetLabels())) && (match == nil || match(obj))
		ok, err := m.claim(ctx, obj, matches)
		if err != nil {
			errs = append(errs, err)
		} else if ok {
			claimed = append(claimed, obj)
		}
	}
	return claimed, errors.Join(errs...)
}

func (m *Manager) claim(ctx context.Context, obj metav1.Object, matches bool) (bool, error) {
	deleting := m.Owner.GetDeletionTimestamp() != nil
	if ref := metav1.GetControllerOfNoCopy(obj); ref != nil {
		switch {
		case ref.UID != m.Owner.GetUID():
			return false, nil
		case matches:
			return true, nil
		case deleting:
			return false, nil
		}
		return false, ignoreGone(m.release(ctx, obj))
	}
	if deleting || !matches || obj.GetDeletionTimestamp() != nil {
		return false, nil
	}
	err := m.adopt(ctx, obj)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

func (m *Manager) adopt(ctx context.Context, obj metav1.Object) error {
	if !m.canAdoptChecked {
		m.canAdoptChecked = true
		m.canAdoptErr = m.canAdopt(ctx)
	}
	if m.canAdoptErr != nil {
		return fmt.Errorf("can't adopt %s/%s (%s): %w", obj.GetNamespace(), obj.GetName(), obj.GetUID(), m.canAdoptErr)
	}
	meta := map[string]any{
		"uid":             obj.GetUID(),
		"ownerReferences": []metav1.OwnerReference{*metav1.NewControllerRef(m.Owner, m.Kind)},
	}
	if len(m.Finalizers) > 0 {
		meta["finalizers"] = m.Finalizers
	}
	return m.send(ctx, obj, meta)
}

func (m *Manager) canAdopt(ctx context.Context) error {
	fresh, err := m.GetLive(ctx)
	if err != nil {
		return err
	}
	if fresh.GetUID() != m.Owner.GetUID() {
		return fmt.Errorf("original %s/%s is gone: got uid %s, wanted %s", m.Owner.GetNamespace(), m.Owner.GetName(), fresh.GetUID(), m.Owner.GetUID())
	}
	if t := fresh.GetDeletionTimestamp(); t != nil {
		return fmt.Errorf("%s/%s has just been deleted at %s", m.Owner.GetNamespace(), m.Owner.GetName(), t)
	}
	return nil
}

func (m *Manager) release(ctx context.Context, obj metav1.Object) error {
	meta := map[string]any{
		"uid":             obj.GetUID(),
		"ownerReferences": []map[string]any{{"$patch": "delete", "uid": m.Owner.GetUID()}},
	}
	if len(m.Finalizers) > 0 {
		meta["$deleteFromPrimitiveList/finalizers"] = m.Finalizers
	}
	return m.send(ctx, obj, meta)
}

func (m *Manager) send(ctx context.Context, obj metav1.Object, meta map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": meta})
	if err != nil {
		return err
	}
	return m.Patch(ctx, obj.GetName(), patch)
}

// ignoreGone ignores errors that mean that the object was deleted, or replaced by another one with
// the same name and a different UID.
func ignoreGone(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsInvalid(err) {
		return nil
	}
	return err
}

// ControllerKey returns the key (namespace/name) of obj's controller if it has this group and kind.
func ControllerKey(obj metav1.Object, kind schema.GroupVersionKind) (string, bool) {
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil || ref.Kind != kind.Kind {
		return "", false
	}
	if gv, err := schema.ParseGroupVersion(ref.APIVersion); err != nil || gv.Group != kind.Group {
		return "", false
	}
	return obj.GetNamespace() + "/" + ref.Name, true
}

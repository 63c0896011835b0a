package helmchartrestriction

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/kube/identity"
	"skiff/internal/protocol/helmchart"
	"skiff/server/admission"
)

// validateInput protects the Secrets and ConfigMaps that decide what Helm does: those that a chart's settings
// name, and the records of its release.
func (p Plugin) validateInput(ctx context.Context, a *admission.Attributes) error {
	if identity.IsOwn(a.User) && sameContent(a.Object, a.OldObject) {
		return nil // a storage migration, which may only patch
	}
	releases := slices.Compact(slices.Concat(helmchart.ReleasesOf(a.Object), helmchart.ReleasesOf(a.OldObject)))
	// Controllers with rights in all namespaces delete and rewrite objects, but some also write what a tenant dictates.
	forgeable := len(releases) > 0 && a.Operation != admission.Delete && !sameContent(a.Object, a.OldObject)
	if forgeable && p.may(ctx, a, "create", helmchart.Charts) || !forgeable && p.may(ctx, a, verbs[a.Operation], a.Resource) {
		return nil
	}
	for _, release := range releases {
		charts, err := list[helmchart.Chart](ctx, p, helmchart.Charts, "", fields.OneTermEqualSelector("metadata.name", release))
		if err != nil {
			return err
		}
		for _, c := range charts {
			if c.ReleaseNamespace() == a.Namespace && helmchart.IsManaged(c) && p.isOwn(ctx) {
				return a.Forbidden(fmt.Errorf("the release %s belongs to the HelmChart %s/%[1]s, which is installed with the rights of the cluster's administrator: "+
					"ask them to change the HelmChart", c.Name, c.Namespace))
			}
		}
	}
	return p.validateSetting(ctx, a)
}

func (p Plugin) validateSetting(ctx context.Context, a *admission.Attributes) error {
	charts, err := list[helmchart.Chart](ctx, p, helmchart.Charts, a.Namespace, fields.Everything())
	if err != nil || len(charts) == 0 {
		return err
	}
	configs, err := list[helmchart.Config](ctx, p, helmchart.Configs, a.Namespace, fields.Everything())
	if err != nil {
		return err
	}
	for _, c := range charts {
		if helmchart.IsSetting(c, configs, a.Kind.Kind, a.ObjectName()) && p.isOwn(ctx) {
			return a.Forbidden(fmt.Errorf("it has settings of the HelmChart %s, which is installed with the rights of the cluster's administrator: "+
				"they can change it, or hand their rights to you by annotating the HelmChart with %s=true", c.Name, helmchart.TrustAnnotation))
		}
	}
	return nil
}

// sameContent reports whether two objects have the same labels and data. old may be nil.
func sameContent(obj, old runtime.Object) bool {
	switch old := old.(type) {
	case *corev1.Secret:
		s, ok := obj.(*corev1.Secret)
		return ok && maps.Equal(s.Labels, old.Labels) && reflect.DeepEqual(s.Data, old.Data)
	case *corev1.ConfigMap:
		c, ok := obj.(*corev1.ConfigMap)
		return ok && maps.Equal(c.Labels, old.Labels) && maps.Equal(c.Data, old.Data)
	}
	return false
}

// list reads from the store. A cache would miss a chart that has just been created.
func list[T any](ctx context.Context, p Plugin, r schema.GroupVersionResource, namespace string, selector fields.Selector) (all []*T, err error) {
	found, err := p.Client.Resource(r).Namespace(namespace).List(ctx, metav1.ListOptions{FieldSelector: selector.String()})
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list %s: %w", r.Resource, err)
	}
	for _, item := range found.Items {
		if o := new(T); runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, o) == nil { // otherwise the controller cannot read it either
			all = append(all, o)
		}
	}
	return all, nil
}

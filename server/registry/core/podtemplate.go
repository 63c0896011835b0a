package core

import (
	"context"

	"skiff/internal/kube/defaults"
	"skiff/server/registry"
	"skiff/server/registry/podspec"
	"skiff/server/registry/table"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func podTemplates() *registry.Resource {
	r := resourceOf[corev1.PodTemplate, corev1.PodTemplateList]("podtemplates", "PodTemplate")
	r.ReturnsDeleted = true
	r.Strategy.Generation = true
	r.Strategy.Default = registry.Default(func(t *corev1.PodTemplate) { defaults.PodTemplate(&t.Template) })
	r.Strategy.PrepareCreate = registry.Prepare(func(_ context.Context, t *corev1.PodTemplate) {
		podspec.DropDisabledTemplate(&t.Template, nil)
	})
	r.Strategy.PrepareUpdate = registry.PrepareUpdate(func(_ context.Context, t, old *corev1.PodTemplate) {
		podspec.DropDisabledTemplate(&t.Template, &old.Template)
	})
	r.Strategy.Validate = registry.Validate(func(_ context.Context, t *corev1.PodTemplate) field.ErrorList {
		return podspec.ValidateTemplate(&t.Template, path("template"), podspec.Options{})
	})
	r.Strategy.ValidateUpdate = registry.ValidateUpdate(func(_ context.Context, t, old *corev1.PodTemplate) field.ErrorList {
		return podspec.ValidateTemplate(&t.Template, path("template"), podspec.OptionsForTemplate(&t.Template, &old.Template))
	})
	r.Strategy.Warnings = func(_ context.Context, obj, old registry.Object) []string {
		if old != nil && old.GetGeneration() == obj.GetGeneration() {
			return nil
		}
		return podspec.TemplateWarnings(&obj.(*corev1.PodTemplate).Template, path("template"))
	}
	columns := table.ContainersWide()
	for i := range columns {
		columns[i].Priority = 0
	}
	r.Columns = append(append([]table.Column{table.Name()}, columns...), table.String("Pod Labels", "The labels for the pod template."))
	r.Cells = registry.Cells(func(t *corev1.PodTemplate) []any {
		names, images := table.Containers(t.Template.Spec.Containers)
		return []any{t.Name, names, images, labels.FormatLabels(t.Template.Labels)}
	})
	return r
}
